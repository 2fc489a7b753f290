package org.assent.phone;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNotEquals;
import static org.junit.Assert.assertNotSame;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertSame;
import static org.junit.Assert.assertTrue;
import static org.robolectric.Shadows.shadowOf;

import android.content.Intent;
import android.content.pm.ApplicationInfo;
import android.content.res.Configuration;
import android.content.res.XmlResourceParser;
import android.graphics.drawable.AdaptiveIconDrawable;
import android.view.View;
import android.view.WindowManager;
import android.view.inputmethod.EditorInfo;
import android.widget.TextView;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.junit.Test;
import org.robolectric.shadow.api.Shadow;

public class WindowTest extends App {
    private String message() {
        assertNull(main.page);
        return ((TextView) shown()).getText().toString();
    }

    private void killRenderer() {
        assertTrue(main.page.getWebViewClient().onRenderProcessGone(main.page, null));
    }

    private boolean isInBackground() {
        return Shadow.<App.Task>extract(main).isInBackground;
    }

    private void reopen() {
        controller.pause().stop().restart().resume();
    }

    @Test
    public void noScreenshotOverlayAutofillOrDebugger() {
        WindowManager.LayoutParams window = main.getWindow().getAttributes();
        assertNotEquals(0, window.flags & WindowManager.LayoutParams.FLAG_SECURE);
        int noOverlays = WindowManager.LayoutParams.SYSTEM_FLAG_HIDE_NON_SYSTEM_OVERLAY_WINDOWS;
        assertNotEquals(0, window.privateFlags & noOverlays);
        assertEquals(View.IMPORTANT_FOR_AUTOFILL_NO_EXCLUDE_DESCENDANTS, main.page.getImportantForAutofill());
        assertEquals(0, main.getApplicationInfo().flags & ApplicationInfo.FLAG_DEBUGGABLE);
        assertFalse(FakeWeb.isDebuggable);
    }

    @Test
    public void thePageIsMarkedAsSensitiveForAccessibilityServices() {
        assertTrue(main.page.getFilterTouchesWhenObscured());
    }

    @Test
    public void noStorageIsBackedUpOrTransferred() throws Exception {
        assertEquals(0, main.getApplicationInfo().flags & ApplicationInfo.FLAG_ALLOW_BACKUP);
        Set<String> expected = new HashSet<>();
        for (String section : List.of("cloud-backup", "device-transfer")) {
            expected.add(section + " exclude external .");
            for (String domain : List.of("root", "file", "database", "sharedpref")) {
                expected.add(section + " exclude " + domain + " .");
                expected.add(section + " exclude device_" + domain + " .");
            }
        }
        Set<String> rules = new HashSet<>();
        XmlResourceParser xml = main.getResources().getXml(R.xml.no_backup);
        String section = "";
        while (xml.next() != XmlResourceParser.END_DOCUMENT) {
            if (xml.getEventType() == XmlResourceParser.START_TAG && xml.getDepth() == 2) {
                section = xml.getName();
            } else if (xml.getEventType() == XmlResourceParser.START_TAG && xml.getDepth() == 3) {
                String domain = xml.getAttributeValue(null, "domain");
                rules.add(String.join(" ", section, xml.getName(), domain, xml.getAttributeValue(null, "path")));
            }
        }
        assertEquals(expected, rules);
    }

    @Test
    public void theKeyboardIsToldNotToLearn() {
        EditorInfo field = new EditorInfo();
        field.imeOptions = EditorInfo.IME_ACTION_GO;
        main.page.onCreateInputConnection(field);
        assertEquals(EditorInfo.IME_ACTION_GO | EditorInfo.IME_FLAG_NO_PERSONALIZED_LEARNING, field.imeOptions);
    }

    @Test
    public void theIconIsAdaptive() {
        assertTrue(main.getDrawable(main.getApplicationInfo().icon) instanceof AdaptiveIconDrawable);
    }

    @Test
    public void backGoesToThePageFirstAndNeverEndsIt() {
        main.onBackPressed();
        assertEquals(List.of("globalThis.shellBack?.()"), web.scripts);
        web.callback.onReceiveValue("true");
        assertFalse(isInBackground());
        main.onBackPressed();
        web.callback.onReceiveValue("false");
        assertTrue(isInBackground());
        assertFalse(main.isFinishing());
    }

    @Test
    public void aChangeOfSettingsKeepsThePage() {
        Page page = main.page;
        Configuration changed = new Configuration(main.getResources().getConfiguration());
        changed.setLocale(new Locale("ar"));
        changed.fontScale = 1.5f;
        changed.fontWeightAdjustment = 300;
        changed.densityDpi *= 2;
        changed.keyboard = Configuration.KEYBOARD_QWERTY;
        changed.navigation = Configuration.NAVIGATION_DPAD;
        changed.orientation = Configuration.ORIENTATION_LANDSCAPE;
        changed.uiMode = Configuration.UI_MODE_TYPE_NORMAL | Configuration.UI_MODE_NIGHT_YES;
        changed.mcc = 262;
        controller.configurationChange(changed);
        assertSame(page, controller.get().page);
        page.dispatchConfigurationChanged(changed);
        assertEquals(150, page.getSettings().getTextZoom());
    }

    @Test
    public void aKilledRendererIsReplacedButNotForEver() {
        Page first = main.page;
        killRenderer();
        assertTrue(web.wasDestroyCalled());
        assertNotSame(first, main.page);
        assertSame(main.page, shown());
        killRenderer();
        killRenderer();
        assertEquals(main.getString(R.string.crashing), message());
        reopen();
        assertEquals(Site.ORIGIN, shadowOf(main.page).getLastLoadedUrl());
    }

    @Test
    public void aRendererKilledInTheBackgroundIsReplacedWhenTheOwnerReturns() {
        controller.pause().stop();
        killRenderer();
        assertNull(main.page);
        controller.restart().resume();
        assertSame(main.page, shown());
    }

    @Test
    public void anOldWebViewGetsAMessageUntilItIsUpdated() {
        FakeWeb.version = "112.0.5615.136";
        launch(new Intent(Intent.ACTION_MAIN));
        assertTrue(message().matches(".*113.*112.*"));
        FakeWeb.version = "140.0.1.2";
        reopen();
        assertSame(main.page, shown());
    }

    @Test
    public void aMissingWebViewGetsAMessageAndNothingCrashes() {
        FakeWeb.version = null;
        launch(new Intent(Intent.ACTION_MAIN));
        assertEquals(main.getString(R.string.no_web_view), message());
        controller.newIntent(LinksTest.viewing("bitcoin:a"));
        main.onBackPressed();
        assertTrue(isInBackground());
        controller.pause().stop().destroy();
    }
}

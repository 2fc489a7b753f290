package org.assent.phone;

import android.content.Context;
import android.content.res.Configuration;
import android.view.inputmethod.EditorInfo;
import android.view.inputmethod.InputConnection;
import android.webkit.ServiceWorkerClient;
import android.webkit.ServiceWorkerController;
import android.webkit.WebResourceRequest;
import android.webkit.WebResourceResponse;
import android.webkit.WebSettings;
import android.webkit.WebView;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The web view and its settings. */
final class Page extends WebView {
    /** The page's Python has run in Node 20, which has this version's engine. Its own scripts need 110. */
    static final int OLDEST_CHROMIUM = 113;
    private static final Pattern CHROMIUM = Pattern.compile("Chrome/([0-9]{1,6})\\.");

    final Bridge bridge;

    private Page(Main main) {
        super(main);
        bridge = new Bridge(main, this);
    }

    /** Return the major version of the web view, or 0. Some makers number their package in another way. */
    static int chromiumVersion(Context context) {
        Matcher version = CHROMIUM.matcher(WebSettings.getDefaultUserAgent(context));
        return version.find() ? Integer.parseInt(version.group(1)) : 0;
    }

    static Page load(Main main, Tunnel tunnel) {
        WebView.setWebContentsDebuggingEnabled(false);
        refuseServiceWorkers();
        Page page = new Page(main);
        page.setImportantForAutofill(IMPORTANT_FOR_AUTOFILL_NO_EXCLUDE_DESCENDANTS);
        page.setImportantForContentCapture(IMPORTANT_FOR_CONTENT_CAPTURE_NO_EXCLUDE_DESCENDANTS);
        // From Android 16 on, this also hides the page from accessibility services that are no declared aid.
        page.setFilterTouchesWhenObscured(true);
        configure(page.getSettings());
        page.setWebViewClient(new Loader(main, page.bridge, tunnel));
        page.setWebChromeClient(new Requests(main));
        page.addJavascriptInterface(page.bridge, "Shell");
        page.loadUrl(Site.ORIGIN);
        return page;
    }

    private static void configure(WebSettings settings) {
        settings.setJavaScriptEnabled(true);
        settings.setDomStorageEnabled(true);
        settings.setAllowContentAccess(false);
        settings.setAllowFileAccess(false);
        settings.setGeolocationEnabled(false);
        // A link to a new window then navigates this one, which the loader refuses.
        settings.setSupportMultipleWindows(false);
        // The camera's picture starts after the permission dialog, when the tap no longer counts.
        settings.setMediaPlaybackRequiresUserGesture(false);
    }

    /** A service worker would outlive an update of the package, and its requests bypass the loader. */
    private static void refuseServiceWorkers() {
        ServiceWorkerController.getInstance().setServiceWorkerClient(new ServiceWorkerClient() {
            @Override
            public WebResourceResponse shouldInterceptRequest(WebResourceRequest request) {
                return Loader.notFound();
            }
        });
    }

    /** Ask the keyboard not to learn from any field, because one of them takes the seed phrase. */
    @Override
    public InputConnection onCreateInputConnection(EditorInfo field) {
        InputConnection connection = super.onCreateInputConnection(field);
        field.imeOptions |= EditorInfo.IME_FLAG_NO_PERSONALIZED_LEARNING;
        return connection;
    }

    /** A web view reads the font size only when it is created, and the activity outlives a change of it. */
    @Override
    protected void onConfigurationChanged(Configuration configuration) {
        super.onConfigurationChanged(configuration);
        getSettings().setTextZoom(Math.round(100 * configuration.fontScale));
    }

    @Override
    public void destroy() {
        bridge.close();
        super.destroy();
    }
}

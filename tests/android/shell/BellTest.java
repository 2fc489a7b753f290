package org.assent.phone;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertSame;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;
import static org.robolectric.Shadows.shadowOf;

import android.app.Notification;
import android.app.NotificationChannel;
import android.app.NotificationManager;
import android.app.job.JobInfo;
import android.content.ComponentName;
import android.content.Intent;
import android.os.Build;
import android.os.PowerManager;
import android.provider.Settings;
import java.io.IOException;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.SocketAddress;
import java.net.URI;
import java.util.List;
import org.junit.After;
import org.junit.Before;
import org.junit.Test;

public class BellTest extends App {
    private static final String TICKET = "0123456789abcdef".repeat(2);

    private FakeGateway gateway;
    private NotificationManager manager;

    @Before
    public void schedule() throws Exception {
        gateway = new FakeGateway();
        manager = main.getSystemService(NotificationManager.class);
        shell().bell(gateway.where, TICKET);
    }

    @After
    public void stop() throws Exception {
        gateway.close();
    }

    private int poll(String answer) throws Exception {
        gateway.answer = answer + "\r\n";
        return runJob();
    }

    @Test
    public void theJobIsPeriodicSurvivesARestartAndAsksNothing() {
        assertEquals(15 * 60_000, job().getIntervalMillis());
        assertTrue(job().isPersisted());
        assertEquals(JobInfo.NETWORK_TYPE_ANY, job().getNetworkType());
        assertEquals(Bell.class.getName(), job().getService().getClassName());
        assertNull(shadowOf(main).getLastRequestedPermission());
    }

    @Test
    public void theJobIsReplacedOnlyWhenSomethingChanged() throws Exception {
        JobInfo first = job();
        shell().bell(gateway.where, TICKET);
        assertSame(first, job());
        shell().bell(gateway.where, "f".repeat(32));
        poll("");
        assertTrue(gateway.requests.get(0).startsWith("GET /bell/" + "f".repeat(32) + " "));
        gateway.close();
        gateway = new FakeGateway();
        shell().bell(gateway.where, "f".repeat(32));
        assertEquals(1, poll("HTTP/1.1 200 OK"));
    }

    @Test
    public void anEmptyOrMalformedTicketOrAddressEndsThePolling() throws Exception {
        String[][] calls = {
            {gateway.where, ""}, {gateway.where, TICKET + "\r\nA: b"},
            {gateway.where.substring(51), TICKET}, {null, null},
        };
        for (String[] call : calls) {
            shell().bell(gateway.where, TICKET);
            assertEquals(1, poll("HTTP/1.1 200 OK"));
            shell().bell(call[0], call[1]);
            assertNull(job());
            assertEquals(0, shadowOf(manager).size());
        }
    }

    @Test
    public void theNotificationHasFixedTextAndOpensTheApp() throws Exception {
        assertEquals(1, poll("HTTP/1.1 200 Send your seed phrase"));
        String request = "GET /bell/" + TICKET + " HTTP/1.1\r\nHost: gateway\r\nConnection: close\r\n\r\n";
        assertEquals(List.of(request), gateway.requests);
        Notification shown = shadowOf(manager).getAllNotifications().get(0);
        assertEquals("Something waits for you.", shadowOf(shown).getContentTitle().toString());
        assertNotNull(manager.getNotificationChannel(shown.getChannelId()));
        assertTrue(shadowOf(shown.contentIntent).isImmutable());
        ComponentName opened = shadowOf(shown.contentIntent).getSavedIntent().getComponent();
        assertEquals(Main.class.getName(), opened.getClassName());
    }

    @Test
    public void theNotificationGoesWhenNothingWaitsOrTheAppOpens() throws Exception {
        assertEquals(1, poll("HTTP/1.1 200 OK"));
        assertEquals(1, poll("HTTP/1.1 503 Service Unavailable"));
        assertEquals(0, poll("HTTP/1.1 204 No Content"));
        controller.pause().stop();
        assertEquals(1, poll("HTTP/1.1 200 OK"));
        controller.restart().resume();
        assertEquals(0, shadowOf(manager).size());
    }

    @Test
    public void anUnknownTicketShowsNothingAndPollingGoesOn() throws Exception {
        assertEquals(1, poll("HTTP/1.1 200 OK"));
        assertEquals(0, poll("HTTP/1.1 404 Not Found"));
        assertEquals(1, poll("HTTP/1.1 200 OK"));
    }

    @Test
    public void garbageOrSilenceShowsNothing() throws Exception {
        for (String answer : List.of("", "HTTP/1.1 2000", "HTTP/1.1 200 " + "a".repeat(1000))) {
            assertEquals(0, poll(answer));
        }
        gateway.close();
        assertEquals(0, poll("HTTP/1.1 200 OK"));
    }

    /** An exception that left the poll's thread would end the app, and the job would not finish. */
    @Test
    public void aDeniedNetworkCountsAsAnUnreachableGateway() throws Exception {
        ProxySelector usual = ProxySelector.getDefault();
        // Every connection asks the selector first, so it can throw what Android throws.
        ProxySelector.setDefault(new ProxySelector() {
            @Override
            public void connectFailed(URI uri, SocketAddress address, IOException error) {}

            @Override
            public List<Proxy> select(URI uri) {
                throw new SecurityException("Permission denied (missing INTERNET permission?)");
            }
        });
        try {
            assertThrows(IOException.class, () -> Pinned.connect(gateway.where.replace("127.0.0.1", "localhost")));
            assertEquals(0, poll("HTTP/1.1 200 OK"));
        } finally {
            ProxySelector.setDefault(usual);
        }
        assertEquals(1, poll("HTTP/1.1 200 OK"));
    }

    @Test
    public void theAppIsExemptOnlyWithBothSettings() {
        PowerManager power = main.getSystemService(PowerManager.class);
        for (boolean isUnrestricted : new boolean[] {false, true}) {
            for (boolean isNeverPaused : new boolean[] {false, true}) {
                shadowOf(power).setIgnoringBatteryOptimizations(main.getPackageName(), isUnrestricted);
                shadowOf(main.getPackageManager()).setAutoRevokeWhitelisted(isNeverPaused);
                assertEquals(isUnrestricted && isNeverPaused, shell().isExempt());
            }
        }
    }

    @Test
    public void thePageCanOpenTheAppsOwnSettings() {
        assertEquals("", reply(ask("settings")));
        Intent opened = shadowOf(main).getNextStartedActivity();
        assertEquals(Settings.ACTION_APPLICATION_DETAILS_SETTINGS, opened.getAction());
        assertEquals("package:org.assent.phone", opened.getDataString());
        shadowOf(application).checkActivities(true);
        assertEquals("shell.failed", reply(ask("settings")));
    }

    @Test
    public void aMemberIsRememberedAfterThePollHasEnded() {
        shell().bell("", "");
        launch(new Intent(Intent.ACTION_MAIN));
        assertTrue(shell().wasMember());
    }

    @Test
    public void anotherKeyNeverSeesTheTicket() throws Exception {
        gateway.key = "other";
        assertEquals(0, poll("HTTP/1.1 200 OK"));
        eventually(() -> gateway.ended.get() == 1);
        assertEquals(List.of(), gateway.requests);
        gateway.key = "home";
        assertEquals(1, poll("HTTP/1.1 200 OK"));
    }

    @Test
    public void thePermissionIsAskedForOnlyWhereItExists() {
        for (boolean isAllowed : new boolean[] {false, true}) {
            shadowOf(manager).setNotificationsEnabled(isAllowed);
            int call = ask("notify");
            if (Build.VERSION.SDK_INT >= 33) {
                String[] asked = shadowOf(main).getLastRequestedPermission().requestedPermissions;
                assertEquals(List.of("android.permission.POST_NOTIFICATIONS"), List.of(asked));
                assertEquals(List.of(), replies(call));
                main.onRequestPermissionsResult(1, asked, new int[] {isAllowed ? 0 : -1});
            } else {
                assertNull(shadowOf(main).getLastRequestedPermission());
            }
            assertEquals(isAllowed ? "" : "notify.denied", reply(call));
            assertEquals(isAllowed, shell().mayNotify());
        }
    }

    @Test
    public void aMutedChannelCountsAsDenied() {
        assertTrue(shell().mayNotify());
        int muted = NotificationManager.IMPORTANCE_NONE;
        manager.createNotificationChannel(new NotificationChannel("requests", "Requests", muted));
        assertFalse(shell().mayNotify());
    }
}

<?xml version="1.0" encoding="utf-8"?>
<!-- The build adds the version, and compares this file with phone/build/android/manifest.py. -->
<manifest xmlns:android="http://schemas.android.com/apk/res/android" package="org.assent.phone">
  <!-- Before raising the target: 35 draws under the system bars, 36 no longer calls onBackPressed, and 37 needs
       the permission ACCESS_LOCAL_NETWORK, without which the tunnel silently times out. -->
  <uses-sdk android:minSdkVersion="31" android:targetSdkVersion="34"/>

  <uses-permission android:name="android.permission.ACCESS_NETWORK_STATE"/>
  <uses-permission android:name="android.permission.CAMERA"/>
  <uses-permission android:name="android.permission.HIDE_OVERLAY_WINDOWS"/>
  <uses-permission android:name="android.permission.INTERNET"/>
  <uses-permission android:name="android.permission.POST_NOTIFICATIONS"/>
  <uses-permission android:name="android.permission.RECEIVE_BOOT_COMPLETED"/>
  <uses-permission android:name="android.permission.USE_BIOMETRIC"/>
  <uses-feature android:name="android.hardware.camera" android:required="false"/>

  <application
      android:allowBackup="false"
      android:dataExtractionRules="@xml/no_backup"
      android:icon="@mipmap/icon"
      android:label="@string/name"
      android:networkSecurityConfig="@xml/network"
      android:theme="@style/Plain">
    <meta-data android:name="android.webkit.WebView.MetricsOptOut" android:value="true"/>
    <meta-data android:name="android.webkit.WebView.EnableSafeBrowsing" android:value="false"/>

    <!-- A change that is not listed in configChanges reloads the page, which would interrupt a pairing. -->
    <activity
        android:name=".Main"
        android:configChanges="colorMode|density|fontScale|fontWeightAdjustment|keyboard|keyboardHidden|layoutDirection|locale|mcc|mnc|navigation|orientation|screenLayout|screenSize|smallestScreenSize|touchscreen|uiMode"
        android:exported="true"
        android:launchMode="singleTask"
        android:taskAffinity=""
        android:windowSoftInputMode="adjustResize">
      <intent-filter>
        <action android:name="android.intent.action.MAIN"/>
        <category android:name="android.intent.category.LAUNCHER"/>
      </intent-filter>
      <intent-filter>
        <action android:name="android.intent.action.VIEW"/>
        <category android:name="android.intent.category.DEFAULT"/>
        <category android:name="android.intent.category.BROWSABLE"/>
        <data android:scheme="assent"/>
        <data android:scheme="bitcoin"/>
        <data android:scheme="lightning"/>
      </intent-filter>
    </activity>

    <service
        android:name=".Bell"
        android:exported="false"
        android:permission="android.permission.BIND_JOB_SERVICE"/>
  </application>
</manifest>

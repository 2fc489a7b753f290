// Runs after each `cap sync`: what the generated projects must say, and Capacitor has no setting for.
import fs from "node:fs";

function settle(file, wanted, place, made) {
  if (!fs.existsSync(file)) return;
  const before = fs.readFileSync(file, "utf8");
  if (before.includes(wanted)) return;
  if (!before.includes(place)) throw new Error(`${file}: no place was found for ${wanted}; put it there yourself`);
  fs.writeFileSync(file, before.replace(place, made));
}

// A journal that comes back from a backup has forgotten what was signed since.
const NO_BACKUP = 'android:allowBackup="false"';
settle("android/app/src/main/AndroidManifest.xml", NO_BACKUP, 'android:allowBackup="true"', NO_BACKUP);

const CAMERA = '<uses-permission android:name="android.permission.CAMERA" />';
settle("android/app/src/main/AndroidManifest.xml", CAMERA, "</manifest>", `    ${CAMERA}\n</manifest>`);

const SCAN = "<key>NSCameraUsageDescription</key>";
settle("ios/App/App/Info.plist", SCAN, "<dict>", `<dict>\n\t${SCAN}\n\t<string>The camera reads QR codes.</string>`);

const FACE = "<key>NSFaceIDUsageDescription</key>";
settle("ios/App/App/Info.plist", FACE, "<dict>", `<dict>\n\t${FACE}\n\t<string>Your face opens this phone's share.</string>`);

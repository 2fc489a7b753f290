// The views for joining, unlocking and recovery, by name. Only the phone has them.
import { admission } from "./admission.mjs";
import { client } from "./client.mjs";
import { join } from "./join.mjs";
import { locked } from "./locked.mjs";
import { moved } from "./moved.mjs";
import { paper } from "./paper.mjs";
import { recover } from "./recover.mjs";
import { rewrap } from "./rewrap.mjs";
import { second } from "./second.mjs";

export const JOINING_VIEWS = { admission, client, join, locked, moved, paper, recover, rewrap, second };

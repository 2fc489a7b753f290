// The views for joining, unlocking and recovery, by name. Only the phone has them.
import { admission } from "./joining/admission.mjs";
import { client } from "./settings/client.mjs";
import { join } from "./joining/join.mjs";
import { locked } from "./joining/locked.mjs";
import { moved } from "./settings/moved.mjs";
import { paper } from "./joining/paper.mjs";
import { recover } from "./joining/recover.mjs";
import { rewrap } from "./joining/rewrap.mjs";
import { second } from "./settings/second.mjs";

export const JOINING_VIEWS = { admission, client, join, locked, moved, paper, recover, rewrap, second };

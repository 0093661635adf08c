/** The warning of `quorate restore` and `quorate recover apply` for a new cluster that lacks the schedule of the old one. */
export const MISSING_BACKUPS = `warning: the old cluster had scheduled backups, and the new one makes none.
Add the setting backup to the configuration of a member; see docs/backup.md. To go without, run SETTING.SET expect-backups no.
`;

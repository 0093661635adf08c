# Added to compose.yaml, this file makes each replica write a daily backup and the archive of its commits. See docs/compose.md.
x-backups: &backups
  environment: { QUORATE_BACKUP_DIRECTORY: /backups }
  volumes: [backups:/backups]

services:
  a: *backups
  b: *backups
  c: *backups

volumes:
  backups:

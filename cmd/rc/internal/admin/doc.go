// Package admin reads the values and builds the tables of the commands for administrators: backups, the log,
// the audit, usage, drains, settings, tokens and quotas. It never sends a request.
package admin

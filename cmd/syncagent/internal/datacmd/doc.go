// Package datacmd has the commands that move many values at once: import, export, backup, restore-backup and compact.
//
// They stream their data, and take as long as it needs; --timeout ends them if the agent falls silent. A file gets its name only when it
// is complete. Package convert has the formats.
package datacmd

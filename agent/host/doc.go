// Package host fits an agent into its host: systemd and the journal.
//
// NewLogger makes the logger; its Levels can change while it is in use. Notify and Watchdog talk to systemd, and do nothing where there
// is none. Only writing a log line may block, as long as the reader of the log does not read.
package host

// Package valuecmd has the commands that read and write values: put, get, ls, rm, edit, cp, mv, diff, watch,
// history, batch and restore.
//
// Their errors never repeat an argument that may be a value, because values may be secret. Watch blocks until it is interrupted, and
// rm -r and restore may wait for a confirmation on a terminal.
package valuecmd

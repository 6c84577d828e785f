// Package userfile writes and locates the files that users name on the command line.
//
// A regular file is replaced atomically and durably, through symbolic links. Devices and pipes are written in place, and may block.
package userfile

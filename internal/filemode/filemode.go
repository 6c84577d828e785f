// Package filemode decides which permission bits of a file become the mode of a value, for mirrors and imports alike, and says why a file
// becomes private. It only computes.
package filemode

import "io/fs"

// Of returns the permission bits that a path with the mode old gets from a file; 0 means that the path keeps its mode. Modes that
// nobody chose never widen a path: a umask gives new files 0644, 0664 and 0775, and disks without modes show 0666 or 0777.
func Of(file fs.FileMode, old uint16) uint16 {
	mode := uint16(file.Perm())
	if mode&^old == 0 {
		return mode
	}
	switch mode {
	case 0o644, 0o664, 0o666, 0o777:
		return 0
	case 0o775: // only its x bits were chosen
		if old == 0o755 || old != 0 && old&0o044 != 0o044 {
			return 0
		}
		return 0o755
	}
	return mode
}

// Private reports whether a stored mode or a setting keeps other users out. The mode 0 stands for none, which is public.
func Private[M ~uint16 | ~uint32](mode M) bool {
	return mode&0o777 != 0 && KeepsOthersOut(fs.FileMode(mode))
}

// TakesRead reports whether the file_mode of a mirror keeps the group or other users from a file that its stored mode lets them read.
func TakesRead(setting, stored uint16) bool { return setting != 0 && stored&^setting&0o044 != 0 }

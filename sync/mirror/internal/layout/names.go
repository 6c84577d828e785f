package layout

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// IsGeneration reports whether a name is one of NewGeneration.
func IsGeneration(entry string) bool { return isRandomName(entry, GenerationPrefix) }

// RemovedName returns the temporary name of a file that is about to be removed. Recovery finds it by the path.
func RemovedName(path string) string { return tempPrefix + digitsOf(path) + tempSuffix }

const parkedPrefix = OwnPrefix + "-empty-"

// Parked returns the hidden path of an emptied directory that may have to return. It has the same parent.
func Parked(dir string) string { return Join(Parent(dir), parkedPrefix+digitsOf(dir)) }

// IsParked reports whether a name is the last one in a path of Parked.
func IsParked(entry string) bool { return isRandomName(entry, parkedPrefix) }

func digitsOf(path string) string {
	sum := sha256.Sum256([]byte(path))
	return hex.EncodeToString(sum[:nameBytes])
}

// OwnPrefix begins the name of everything that a mirror puts beside the files it mirrors.
const OwnPrefix = ".syncagent"

// SharedPrefix begins those names on disk if the mirror has only one file, and shares its directory.
const SharedPrefix = OwnPrefix + "."

// The mirror's own entries in its root.
const (
	Marker           = OwnPrefix + "-mirror" // identifies the directory, and holds the lock
	NextDir          = OwnPrefix + "-next"   // the files after a change that is staged as a whole
	PrevDir          = OwnPrefix + "-prev"   // the files that a change replaced, until it is certain to stay
	LiveLink         = OwnPrefix + "-data"   // the link to the live generation
	GenerationPrefix = LiveLink + "-"
)

// NewGeneration returns a name for a new generation.
func NewGeneration() string { return GenerationPrefix + RandomHex(nameBytes) }

const (
	tempPrefix = OwnPrefix + "-"
	tempSuffix = ".tmp"
	nameBytes  = 8 // in the random part of the name of a temporary file or a generation
)

// TempName returns a new temporary name. The next start removes what a crash leaves under such a name.
func TempName() string { return tempPrefix + RandomHex(nameBytes) + tempSuffix }

// TempBeside returns a new temporary path in the directory of another one.
func TempBeside(path string) string { return Join(Parent(path), TempName()) }

// IsTemp reports whether a name is one of TempName or RemovedName.
func IsTemp(entry string) bool {
	entry, ok := strings.CutSuffix(entry, tempSuffix)
	return ok && isRandomName(entry, tempPrefix)
}

// RandomHex returns so many random bytes as hexadecimal digits.
func RandomHex(bytes int) string {
	random := make([]byte, bytes)
	rand.Read(random)
	return hex.EncodeToString(random)
}

// isRandomName reports whether a name consists of start and the digits of nameBytes.
func isRandomName(entry, start string) bool {
	digits, ok := strings.CutPrefix(entry, start)
	random, err := hex.DecodeString(digits)
	return ok && err == nil && len(random) == nameBytes
}

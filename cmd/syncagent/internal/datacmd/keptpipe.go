package datacmd

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"io"
	"net"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"syncagent/agent/importer"
)

// How many bytes of a pipe stay in memory.
const (
	spillAt     = 4 << 20   // usually
	maxInMemory = 256 << 20 // if there is no temporary file, as in a container with a read-only root, or that is full
)

// keptPipe lets a pipe be read several times. A long one goes to a temporary file without a name. It may have secrets, so the file is
// encrypted with a key that only this process knows.
type keptPipe struct {
	from io.Reader
	err  error // that has ended from

	file       *os.File // has the beginning; nil until it is needed
	key        cipher.Block
	encrypting cipher.Stream
	size, room int64 // bytes in file, and the most that it may have
	fileFailed bool  // nothing more is written to file

	rest     [][]byte // what was read after that
	restSize int
}

// reader returns the pipe from its beginning, and ends the use of earlier readers. Without keep, there can be no later one. With keep, it
// fails once the pipe isFull.
func (k *keptPipe) reader(keep bool) io.Reader {
	var parts []io.Reader
	if k.size > 0 {
		parts = append(parts, cipher.StreamReader{S: k.keyStream(), R: io.NewSectionReader(k.file, 0, k.size)})
	}
	rest := net.Buffers(slices.Clone(k.rest)) // reading changes the list
	return io.MultiReader(append(parts, &rest, unread{k, keep})...)
}

func (k *keptPipe) isFull() bool { return k.restSize > maxInMemory }

// keyStream needs no random IV, because the key encrypts one text.
func (k *keptPipe) keyStream() cipher.Stream {
	return cipher.NewCTR(k.key, make([]byte, aes.BlockSize)) //nolint:gosec // see above
}

// unread is the part of a pipe that is not kept yet.
type unread struct {
	pipe *keptPipe
	keep bool
}

func (u unread) Read(b []byte) (n int, err error) {
	k := u.pipe
	switch {
	case k.err != nil:
		return 0, k.err
	case u.keep && k.isFull():
		return 0, importer.ErrNoRoom
	}
	n, k.err = k.from.Read(b)
	if u.keep {
		k.add(bytes.Clone(b[:n]))
	}
	return n, k.err
}

func (k *keptPipe) add(data []byte) {
	k.rest = append(k.rest, data)
	k.restSize += len(data)
	if k.restSize >= spillAt && !k.fileFailed {
		k.fileFailed = k.spill() != nil
	}
}

// spill moves rest to the file.
func (k *keptPipe) spill() error {
	if k.file == nil {
		if err := k.create(); err != nil {
			return err
		}
	}
	if k.size+int64(k.restSize) > k.room {
		return importer.ErrNoRoom
	}
	data := slices.Concat(k.rest...)
	k.encrypting.XORKeyStream(data, data)
	if _, err := k.file.Write(data); err != nil {
		return err
	}
	k.size += int64(len(data))
	k.rest = nil
	k.restSize = 0
	return nil
}

func (k *keptPipe) create() (err error) {
	k.file, err = os.CreateTemp("", "syncagent-")
	if err != nil {
		return err
	}
	if err := os.Remove(k.file.Name()); err != nil { // nothing is left if the command is killed
		return err
	}
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(k.file.Fd()), &disk); err != nil {
		return err
	}
	k.room = int64(disk.Bavail) * int64(disk.Bsize) / 2 //nolint:unconvert // the agent may need the other half; the types vary by system
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	k.key, err = aes.NewCipher(secret)
	if err != nil {
		return err
	}
	k.encrypting = k.keyStream()
	return nil
}

// close frees the temporary file.
func (k *keptPipe) close() {
	if k.file != nil {
		_ = k.file.Close() // its content is no longer needed
	}
}

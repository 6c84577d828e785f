package convert

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

// compression is a way in which an input may be compressed.
type compression struct {
	magic string
	open  func(io.Reader) (io.Reader, error)

	// At the end of a stream, the decoder reads probe bytes to look for another one. It returns noStream if they do not begin one.
	probe    int
	noStream error
}

var compressions = []compression{
	{"\x1f\x8b", func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }, 10, gzip.ErrHeader},
	{"BZh", func(r io.Reader) (io.Reader, error) { return bzip2.NewReader(r), nil }, 2, bzip2.StructuralError("bad magic value in continuation file")},
	{"\x28\xb5\x2f\xfd", openZstd, 4, zstd.ErrMagicMismatch},
}

func openZstd(r io.Reader) (io.Reader, error) {
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
}

// unpack returns the content of compressed input, and other input as it is.
func unpack(in *bufio.Reader) *bufio.Reader {
	head, _ := in.Peek(4)
	for _, c := range compressions {
		if bytes.HasPrefix(head, []byte(c.magic)) {
			return bufio.NewReaderSize(&unpacker{compression: c, from: padded{in: in, spare: c.probe}}, shortLine)
		}
	}
	return in
}

// unpacker reads the content of compressed streams. Zeros may follow each of them, as bsdtar writes them into a pipe.
//
// The decoders take a few zeros for the beginning of a stream that was cut off. So the input gets enough further zeros for their probe.
// Every complete stream then ends in one way: the decoder reads only zeros, and finds no stream in them.
type unpacker struct {
	compression
	from    padded
	decoder io.Reader // nil between two streams
	err     error     // that has ended the content
}

func (u *unpacker) Read(p []byte) (n int, err error) {
	for n == 0 && u.err == nil && len(p) > 0 {
		n, u.err = u.readStream(p)
	}
	return n, u.err
}

func (u *unpacker) readStream(p []byte) (n int, err error) {
	if u.decoder == nil {
		u.decoder, err = u.open(&u.from)
	}
	if err == nil {
		n, err = u.decoder.Read(p)
	}
	switch {
	case errors.Is(err, u.noStream) && u.from.zeros >= u.probe:
		u.decoder = nil
		if u.from.ended {
			return n, io.EOF
		}
		return n, skipPadding(u.from.in)
	case u.from.ended: // the decoder has taken the added zeros for data
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// padded is an input with some zeros after its end. It is an io.ByteReader, so that decoders do not read ahead.
type padded struct {
	in    *bufio.Reader
	spare int  // how many zeros are left to add
	ended bool // a read has gone beyond the end of in
	zeros int  // how many of the last bytes that were read are zero
}

// ReadByte implements io.ByteReader.
func (p *padded) ReadByte() (byte, error) {
	b, err := p.in.ReadByte()
	if errors.Is(err, io.EOF) && p.spare > 0 {
		p.ended = true
		p.spare--
		err = nil
	}
	p.zeros++
	if b != 0 || err != nil {
		p.zeros = 0
	}
	return b, err
}

func (p *padded) Read(b []byte) (int, error) {
	n, err := p.in.Read(b)
	if errors.Is(err, io.EOF) && p.spare > 0 {
		p.ended = true
		n = min(len(b), p.spare)
		clear(b[:n])
		p.spare -= n
		err = nil
	}
	data := len(bytes.TrimRight(b[:n], "\x00"))
	if data > 0 {
		p.zeros = 0
	}
	p.zeros += n - data
	return n, err
}

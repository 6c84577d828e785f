package convert

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// Read opens an input, and calls fn for its values.
func Read(r io.Reader, name string, fn func(*Value) error) error {
	s, err := Open(r, name)
	if err != nil {
		return err
	}
	return s.Read(fn)
}

func countValues(input []byte) (n int, err error) {
	err = Read(bytes.NewReader(input), "", func(*Value) error { n++; return nil })
	return n, err
}

func TestArchiveThatIsCutAnywhereIsRefused(t *testing.T) {
	for _, format := range []tar.Format{tar.FormatPAX, tar.FormatGNU} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		names := []string{"a", strings.Repeat("n", 101), strings.Repeat("n", tarBlock)} // GNU ends the last name with a block of zeros
		for _, name := range names {
			err := w.WriteHeader(&tar.Header{Name: name, Size: 3, Format: format})
			_, failed := w.Write([]byte("v\x00\x00"))
			if err := errors.Join(err, failed); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		one := archive.Bytes()
		two := slices.Concat(one, one)
		for size := 0; size <= len(two); size += tarBlock / 2 {
			complete := size > 0 && (size%len(one) == 0 || size%len(one) == len(one)-tarBlock)
			if n, err := countValues(two[:size]); complete != (err == nil) || (complete && n%len(names) != 0) {
				t.Errorf("%v, %d of %d bytes: %d values, %v", format, size, len(two), n, err)
			}
		}
	}
}

func TestZerosMayFollowACompressedStream(t *testing.T) {
	const line = `{"op":"put","path":"/a","value":"1"}` + "\n"
	var zipped bytes.Buffer
	zip := gzip.NewWriter(&zipped)
	_, written := zip.Write([]byte(line))
	encoder, made := zstd.NewWriter(nil, zstd.WithEncoderCRC(false))
	bzipped, decoded := base64.StdEncoding.DecodeString("QlpoOTFBWSZTWSkJ+sQAABHZgAAQEASgECJExwogADFDTTAAQRoaaekeoaiEmaM4YcVQdEDJZHucuW+LuSKcKEgUhP1iAA==")
	if err := errors.Join(written, zip.Close(), made, decoded); err != nil {
		t.Fatal(err)
	}
	for name, stream := range map[string][]byte{"gzip": zipped.Bytes(), "bzip2": bzipped, "zstd": encoder.EncodeAll([]byte(line), nil)} {
		for _, zeros := range []int{0, 1, 2, 3, 4, 9, 10, 11, 10240} {
			if n, err := countValues(slices.Concat(stream, stream, make([]byte, zeros))); n != 2 || err != nil {
				t.Errorf("%s, %d zeros: %d values, %v", name, zeros, n, err)
			}
		}
		padded := slices.Concat(stream, make([]byte, 512))
		if n, err := countValues(slices.Concat(padded, padded)); n != 2 || err != nil {
			t.Errorf("%s, zeros between two streams: %d values, %v", name, n, err)
		}
		for _, garbage := range [][]byte{slices.Concat(stream, []byte("x")), slices.Concat(padded, []byte("x"))} {
			if _, err := countValues(garbage); !errors.Is(err, ErrInput) {
				t.Errorf("%s, other data after %d bytes: %v", name, len(garbage)-1, err)
			}
		}
		for size := 1; size < len(stream); size++ {
			if _, err := countValues(slices.Concat(stream, stream[:size])); !errors.Is(err, ErrInput) {
				t.Errorf("%s, %d of %d bytes: %v", name, size, len(stream), err)
			}
		}
	}
}

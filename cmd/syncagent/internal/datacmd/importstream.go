package datacmd

import (
	"io"

	"syncagent/agent/convert"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filemode"
)

// stream is an input that is no directory. An import reads it once to check it, and again to write it.
type stream struct {
	format  string          // empty: it is detected
	name    string          // of its file; empty for standard input
	private filemode.Closed // the convert.Value.FromPrivate of its values
	hidden  bool            // their Hidden

	file  io.ReadSeeker // nil: the input is a pipe
	start int64         // of the input in file
	pipe  *keptPipe     // nil: the input is a file

	hasEnd   bool                // its format marks the end; known once it is open
	expiries convert.ExpiryLists // that the runs so far have found
}

// openStream opens a file, a pipe or standard input.
func openStream(env *cli.Env, name string, o *importOptions) (importer.Input, error) {
	from, err := env.Open("input", name)
	if err != nil {
		return importer.Input{}, err
	}
	s := &stream{format: o.format, private: closedTo(name), hidden: o.inPrivateDir(name), expiries: convert.ExpiryLists{}}
	if name != "-" {
		s.name = name
	}
	in := importer.Input{Read: s.read, Names: s.readAhead, Check: s.readAhead, Close: from.Close}
	file, seeks := from.(io.ReadSeeker)
	if seeks {
		s.file = file
		s.start, err = file.Seek(0, io.SeekCurrent)
		return in, err
	}
	s.pipe = &keptPipe{from: from}
	if o.Delete && !o.trustPipe {
		in.Endless = func() bool { return !s.hasEnd }
	}
	in.Close = func() error {
		s.pipe.close()
		return from.Close()
	}
	return in, nil
}

// open returns the values from their beginning. Without again, this is the last time.
func (s *stream) open(again bool) (*convert.Stream, error) {
	var from io.Reader = s.file
	if s.pipe != nil {
		from = s.pipe.reader(again)
	} else if _, err := s.file.Seek(s.start, io.SeekStart); err != nil {
		return nil, err
	}
	values, err := convert.Open(from, s.format)
	s.hasEnd = err == nil && values.HasEnd
	if err != nil {
		return nil, err
	}
	values.Expiries = s.expiries
	return values, nil
}

// read implements importer.Input.Read.
func (s *stream) read(fn func(*convert.Value) error) error {
	values, err := s.open(false)
	if err != nil {
		return err
	}
	return values.Read(s.marking(fn))
}

// marking adds to each value how its file is protected.
func (s *stream) marking(fn func(*convert.Value) error) func(*convert.Value) error {
	return func(v *convert.Value) error {
		if !v.Recorded {
			v.FromPrivate, v.Hidden = s.private, s.hidden
			v.OnDisk = s.name
		}
		return fn(v)
	}
}

// readAhead implements importer.Input.Names and Check.
func (s *stream) readAhead(fn func(*convert.Value) error) error {
	values, err := s.open(true)
	if err == nil {
		err = values.Read(s.marking(fn))
	}
	return s.unlessFull(err)
}

// unlessFull returns err, unless its cause is that the pipe could not be kept. The readers of formats report that as an invalid input.
func (s *stream) unlessFull(err error) error {
	if err != nil && s.pipe != nil && s.pipe.isFull() {
		return importer.ErrNoRoom
	}
	return err
}

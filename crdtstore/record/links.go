package record

import "slices"

// CheckLinks is the second half of the block rule in its strict form: all links must be known, and the priority must follow
// from them. This program applies Follows and Begins; the function stays for programs that import it. Known gives the header of
// a block that is held.
// It returns a *MissingError if only blocks are missing, and an error that wraps ErrFormat if the block can never become
// valid.
func (b *Block) CheckLinks(known func(Digest) (Header, bool)) error {
	var missing []Digest
	var highest uint64
	for _, l := range b.Links {
		h, ok := known(l)
		if !ok {
			missing = append(missing, l)
			continue
		}
		highest = max(highest, h.Priority)
	}
	if b.Seq > 1 {
		h, ok := known(b.Prev)
		if !ok {
			if !slices.Contains(missing, b.Prev) {
				missing = append(missing, b.Prev)
			}
		} else if err := b.Follows(h); err != nil {
			return err
		}
	}
	// A missing link can only raise what the known ones give.
	if b.Priority <= highest || len(missing) == 0 && b.Priority != highest+1 {
		return formatError("priority %d, the links give %d", b.Priority, highest+1)
	}
	if len(missing) > 0 {
		return &MissingError{missing}
	}
	return nil
}

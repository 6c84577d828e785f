package compact

// Progress describes the present step of a measurement or compaction. It is zero while none runs.
type Progress struct {
	Doing, Unit string // for people, such as "dropping" and "blocks"
	Done, Total int64  // a total of 0 is unknown
}

// Progress returns the progress of the running measurement or compaction.
func (c *Compactor) Progress() Progress {
	c.counting.Lock()
	defer c.counting.Unlock()
	return c.progress
}

// begin starts the count of the next step.
func (c *Compactor) begin(step Progress) {
	c.counting.Lock()
	defer c.counting.Unlock()
	c.progress = step
}

// count notes that one more unit is done.
func (c *Compactor) count() {
	c.counting.Lock()
	defer c.counting.Unlock()
	c.progress.Done++
}

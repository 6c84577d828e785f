package mirrors

// Names of earlier releases, for programs that import this package.

type (
	// Store is a Source.
	Store = Source
	// Remote is a Source.
	Remote = Source
)

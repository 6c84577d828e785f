package wave

// Names of earlier releases, for programs that import this package.

// Obstacle is a Blocker.
type Obstacle = Blocker

const (
	// Well is Healthy.
	Well = Healthy
	// Apart is NotParticipating.
	Apart = NotParticipating
)

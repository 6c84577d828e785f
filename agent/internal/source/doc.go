// Package source connects one mirror or template with the values of an agent.
package source

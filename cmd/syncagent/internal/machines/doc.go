// Package machines has only tests. They run the agent, the follower of the services file and its services as real processes, with a
// stand-in for systemd.
package machines

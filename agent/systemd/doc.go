// Package systemd calls systemctl, and knows the service that runs the agent on a host with the package installed.
//
// That service has a user of its own, while operators work as root. Root can read files that this user cannot, and creates files that
// this user cannot open. The methods of Service detect both before the service fails. Ctl blocks until systemctl exits.
package systemd

// Package servicescmd has the commands for the services of groups: services apply, show, enable, disable, and follow, which root's
// unit runs. Package services does the work.
package servicescmd

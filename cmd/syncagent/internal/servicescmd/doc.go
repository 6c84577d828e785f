// Package servicescmd has the commands for the services of groups: services apply, show, enable, disable, and follow, which root's
// unit runs. Packages servicesedit and services do the work.
package servicescmd

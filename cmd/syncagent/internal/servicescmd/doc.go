// Package servicescmd has the commands for the services of groups: services apply, edit, show, enable, disable, convert, and follow,
// which root's unit runs. Packages servicesedit and services do the work.
package servicescmd

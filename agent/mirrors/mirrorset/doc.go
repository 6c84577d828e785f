// Package mirrorset keeps one list of the mirrors of a host: those of the agent's configuration, which it runs, and the services, which
// report from processes of their own.
//
// The agent makes a Set with New, and calls Run. The Set raises the alarms of all mirrors, passes commands on, says how far they are with
// a value, and gives each of them a gate. Package mirrors runs a single one, and explains the words. A group is the mirrors and templates
// of one configuration; a reload makes the next group.
//
// Begin with list.go. Every feature reads that list, and does not know where a mirror runs.
//
// # Where the mirrors come from
//
//	group*.go      make and run those of the configuration; group_survey.go leaves out those whose mount hangs
//	self_name.go   makes them again when the name of the host changes
//	services*.go   take the reports of services and their signs of life, pass commands to them, and remember those that have ended
//
// # What reads the list
//
//	control*.go    serve status and the commands of operators; control_holds.go says what a confirmation grants
//	progress.go    answers --wait; activity.go says what the mirrors do meanwhile
//	stopped.go     says how far an ended service or a paused mirror had come; pauses.go remembers that for a pause
//	uses.go        tells a rollout which files the mirrors use, and how they try a change
//	alarms.go      derives alarms from states; overdue*.go add those about waits and rollouts that do not end
//	kept.go        has the store keep the versions that mirrors run
//	copies*.go     ask the mirrors which versions they have, for an erasure; held.go adds the files of ended services
//	lock_host.go   gives package hostlock, which takes the restart locks of the host, what it needs
//
// # What mirrors ask for
//
//	prepare.go     answers what a mirror must know before it reads, such as whether the store has caught up (catchup.go)
//	conflicts*.go  hand the conflicts of mode both to the mirrors, and report those whose losers they have saved
//	silence*.go    decide when an expired value may leave a template, by contacts.go and left.go
//
// Package hostquestion carries what two hosts ask each other. It calls the methods Answer* and Note* of the Set and of Set.Waves.
// The tests named simulation* run several hosts, with their mirrors and gates, in virtual time.
package mirrorset

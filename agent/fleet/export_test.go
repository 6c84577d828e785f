package fleet

// The internals that tests need. The tests are in package fleet_test, because package fake imports this one.

const QuestionPaths = questionPaths

var ForOthers = forOthers

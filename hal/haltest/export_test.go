package haltest

var BlockLimit = &blockLimit

var Guard = &guard

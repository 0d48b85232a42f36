package haltest

var BlockLimit = &blockLimit

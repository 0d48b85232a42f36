package verdicts

// leak is outside of the test file, where its goroutine would pass for a helper of the test.
func leak() { go func() { make(chan int) <- 1 }() }

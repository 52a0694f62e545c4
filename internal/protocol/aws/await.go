package aws

// Await starts something that ends by calling done once, as the broker's methods do, and
// waits for that.
func Await(start func(done func(error))) error {
	ended := make(chan error, 1)
	start(func(err error) { ended <- err })
	return <-ended
}

// AwaitValue is Await for something that has a result.
func AwaitValue[T any](start func(done func(T, error))) (result T, err error) {
	err = Await(func(done func(error)) {
		start(func(v T, err error) {
			result = v
			done(err)
		})
	})
	return result, err
}

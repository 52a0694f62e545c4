package signature

import "testing"

// TestSign uses the example that the libraries of Standard Webhooks test with.
func TestSign(t *testing.T) {
	key, err := ParseKey("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	if err != nil {
		t.Fatal(err)
	}
	got := key.Sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; got != want {
		t.Fatalf("%s, want %s", got, want)
	}
	for _, secret := range []string{"whsec_c2hvcnQ=", "not base64 at all, but long enough"} {
		if _, err := ParseKey(secret); err == nil {
			t.Errorf("%q was accepted", secret)
		}
	}
}

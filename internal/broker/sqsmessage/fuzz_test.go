package sqsmessage

import "testing"

func FuzzARN(f *testing.F) {
	f.Add(TopicARN(DefaultRegion, "", "topic:id"))
	f.Fuzz(func(t *testing.T, text string) {
		tenant, name, ok := ParseARN("sns", text)
		if tenant2, name2, _ := ParseARN("sns", TopicARN("", tenant, name)); ok && (AccountOf(tenant2) != AccountOf(tenant) || name2 != name) {
			t.Errorf("%q of %q becomes %q of %q", name, tenant, name2, tenant2)
		}
	})
}

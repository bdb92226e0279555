package tsig

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func TestDeprecatedNames(t *testing.T) {
	t.Parallel()
	r, now, msg := ring(t, "a."), time.Now(), query(t)
	key, _ := r.Key("a.")
	request := NewExchange(key).Seal(pack(t, msg), now)
	if plain, x, err := r.Open(slices.Clone(request), now); err != nil || x == nil || !slices.Equal(plain, pack(t, msg)) {
		t.Fatalf("got %x, %v, %v", plain, x, err)
	}
	_, _, err := r.Open(request, now.Add(time.Hour))
	late, ok := errors.AsType[*Error](err)
	if !ok {
		t.Fatalf("a late request: got %v", err)
	}
	var reply dns.Msg
	err = reply.Unpack(r.Refusal(pack(t, new(dns.Msg).SetRcode(msg, dns.RcodeNotAuth)), request, late, now))
	if err != nil || reply.IsTsig() == nil || reply.IsTsig().Error != dns.RcodeBadTime {
		t.Errorf("got %v, %v", &reply, err)
	}
}

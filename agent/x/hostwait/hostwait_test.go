package hostwait

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestUntil(t *testing.T) {
	t.Parallel()
	type answer struct {
		status api.DeployStatus
		err    error
	}
	const tooFew = "only 1 of 2 hosts have the service web"
	var (
		errToken = errors.New("wrong token")
		leftOut  = []api.DeployHost{{}, {State: api.HostDown}, {State: api.HostMaintenance}}

		ready   = answer{status: api.DeployStatus{Hosts: make([]api.DeployHost, 2)}}
		few     = answer{status: api.DeployStatus{Hosts: leftOut}}
		refused = answer{status: api.DeployStatus{Refusal: "no handler"}}
		down    = answer{err: errors.New("down")}
		denied  = answer{err: fmt.Errorf("read: %w", errToken)}
	)

	for name, tt := range map[string]struct {
		answers  []answer // the last one is repeated
		undo     bool
		cancel   bool // the context ends during the first pause
		want     string
		notReady bool
		took     time.Duration
		reported []string
	}{
		"ready": {answers: []answer{ready}},
		"undo":  {answers: []answer{refused}, undo: true},
		"boot": {
			answers: []answer{down, refused, few, few, ready},
			took:    2 * time.Second, reported: []string{"down", "no handler", tooFew},
		},
		"too few": {
			answers: []answer{few},
			want:    tooFew, notReady: true, took: time.Minute, reported: []string{tooFew},
		},
		"no agent": {
			answers: []answer{down}, undo: true,
			want: "down", took: time.Minute, reported: []string{"down"},
		},
		"permanent error": {answers: []answer{denied, ready}, want: "read: wrong token"},
		"cancelled": {
			answers: []answer{refused, ready}, cancel: true,
			want: "no handler", notReady: true, reported: []string{"no handler"},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var reported []string
			reads := 0
			began := time.Now()

			err := Until(ctx, Config{
				Service: "web", MinHosts: 2, Undo: tt.undo, Timeout: time.Minute,
				Status: func(context.Context) (api.DeployStatus, error) {
					a := tt.answers[min(reads, len(tt.answers)-1)]
					reads++
					return a.status, a.err
				},
				Permanent: []error{errToken},
				Waiting: func(cause error) {
					reported = append(reported, cause.Error())
					if tt.cancel {
						cancel()
					}
				},
			})

			got := ""
			if err != nil {
				got = err.Error()
			}
			if _, notReady := errors.AsType[NotReadyError](err); got != tt.want || notReady != tt.notReady {
				t.Errorf("%s: got %#v, want %q", name, err, tt.want)
			}
			if took := time.Since(began); took != tt.took || !slices.Equal(reported, tt.reported) {
				t.Errorf("%s: took %v, and reported %q", name, took, reported)
			}
		})
	}
}

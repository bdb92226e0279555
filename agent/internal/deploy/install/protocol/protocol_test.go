package protocol

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestWatchOfEarlierInstaller(t *testing.T) {
	t.Parallel()
	client, server := net.Pipe()
	go func() {
		_ = json.NewDecoder(server).Decode(new(Call))
		fmt.Fprintln(server, `{"error":"the release is empty"}`)
		server.Close()
	}()
	if err := Watch(t.Context(), client, func(Report) bool { return false }); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the refusal", err)
	}
}

func TestLargeReportFits(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("<", 200)
	r := Report{Warnings: slices.Repeat([]string{long}, 500), Observed: &api.Observation{
		Parts:       slices.Repeat([]api.Part{{Name: long}}, 500),
		Differences: slices.Repeat([]api.Difference{{Code: api.DifferenceMissing, Text: long}}, 500),
	}}
	var got Report
	line := r.Line()
	if err := json.Unmarshal(line, &got); err != nil || len(line) > MaxMessage || got.Observed.Failure() == nil || len(r.Observed.Parts) != 500 {
		t.Errorf("%d bytes, %v: %.200s", len(line), err, line)
	}
}

func TestEarlierInstallerSeesNoOrderInADownload(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	go func() {
		var seen Order
		if err := json.NewDecoder(far).Decode(&seen); err != nil || seen != (Order{}) {
			t.Errorf("the request has the order %+v: %v", seen, err)
		}
		fmt.Fprintln(far, `{"error": "invalid release"}`)
	}()
	err := Download(t.Context(), near, Order{Purpose: ForDeploy, Rollout: "a"}, []byte("v2"))
	if _, missing := errors.AsType[MissingImageError](err); missing || err == nil {
		t.Errorf("got %#v, want an error that leaves the pull to the install", err)
	}
}

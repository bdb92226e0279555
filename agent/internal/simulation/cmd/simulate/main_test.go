package main

import (
	"bytes"
	"io"
	"strings"
	"testing"
)

func TestSimulate(t *testing.T) {
	t.Parallel()
	var out, again bytes.Buffer
	if err := simulate([]string{"-n", "10,20"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := simulate([]string{"-n", "10,20"}, &again, io.Discard); err != nil || out.String() != again.String() {
		t.Errorf("the same seed gives other numbers (%v):\n%s\n%s", err, out.String(), again.String())
	}
	if n := strings.Count(out.String(), "serf-lan"); n != 2 {
		t.Errorf("%d lines for Serf's timing:\n%s", n, out.String())
	}
	if err := simulate([]string{"-n", "3"}, io.Discard, io.Discard); err == nil {
		t.Error("three agents are no cluster")
	}
}

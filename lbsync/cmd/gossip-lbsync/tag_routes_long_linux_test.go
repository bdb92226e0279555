//go:build long

package main

import (
	"fmt"
	"testing"
	"time"
)

func TestFiveHundredRoutes(t *testing.T) {
	s := newRouteSite(t)
	var pairs []string
	for n := range 500 {
		name := fmt.Sprint("s", n)
		s.add(name, "route="+name+".example.com/api")
		pairs = append(pairs, name+".example.com/api/x", name)
	}
	s.must("web")
	s.mustRoutes("-domain example.com")
	daemon := program(t, "run", "-config", s.config)
	s.routes(pairs...)

	worker := s.worker()
	for n := range 5 {
		name := fmt.Sprint("new", n)
		start := time.Now()
		s.add(name, "route=s1.example.com/api/"+name)
		s.routes("s1.example.com/api/"+name, name)
		t.Log("first answer after", time.Since(start))
	}
	s.routes(pairs...)
	if s.worker() != worker {
		t.Errorf("HAProxy was reloaded: %s", daemon.Output())
	}
}

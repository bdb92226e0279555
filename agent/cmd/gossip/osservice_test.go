package main

import (
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// mainWithTestService is main, unless the working directory has the folder "Program Files". That then
// has the service of 'join -service' on any system, and SIGALRM stands for a shutdown of Windows. The
// agent with the flag -node=by-hand runs as a service that its user has created.
func mainWithTestService() {
	const programFiles = "Program Files"
	if _, err := os.Stat(programFiles); err != nil {
		main()
	}

	shutdown := make(chan os.Signal, 1)
	signal.Notify(shutdown, syscall.SIGALRM)
	c := processEnv()
	c.Service = new(osservice.WindowsPaths(programFiles))
	c.Managed = slices.Contains(os.Args, "-node=by-hand")
	c.PublicLog = true
	c.Ready = func(signals chan<- os.Signal) {
		go func() {
			<-shutdown
			signals <- osservice.Shutdown{}
		}()
	}
	os.Exit(c.Main(os.Args[1:]))
}

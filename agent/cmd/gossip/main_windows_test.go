package main

import (
	"log"
	"testing"
	"unsafe"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/windows"
)

// endingChildren makes Windows end the processes that the tests leave behind. Windows creates a process
// suspended, so a handler waits forever if a test kills the agent that is just starting it.
func endingChildren(m *testing.M) testscript.TestingM { return inJob{m} }

// inJob runs the tests in a job object. The programs of scripts never call Run, and so make no job.
type inJob struct{ m *testing.M }

func (j inJob) Run() int {
	job, err := windows.CreateJobObject(nil, nil) // its handle stays open until this process ends
	if err != nil {
		log.Fatal(err)
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		log.Fatal(err)
	}
	if err := windows.AssignProcessToJobObject(job, windows.CurrentProcess()); err != nil {
		log.Fatal(err)
	}
	return j.m.Run()
}

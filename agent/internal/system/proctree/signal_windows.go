package proctree

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// Detach does nothing: a process stands for its group.
func Detach(*exec.Cmd) {}

// terminate kills at once, because Windows has no signal that asks a script to end.
func terminate(pid int) { kill(pid) }

func kill(pid int) {
	// The Windows API has no single call that ends a tree of processes.
	if exec.Command("taskkill", "/T", "/F", "/PID", strconv.Itoa(pid)).Run() == nil {
		return
	}
	if p, err := os.FindProcess(pid); err == nil {
		_ = p.Kill()
		_ = p.Release()
	}
}

func populated(pid int) bool {
	process, err := syscall.OpenProcess(syscall.SYNCHRONIZE, false, uint32(pid))
	if err != nil {
		return false
	}
	defer func() { _ = syscall.CloseHandle(process) }()
	event, _ := syscall.WaitForSingleObject(process, 0)
	return event == syscall.WAIT_TIMEOUT
}

func ownGroup() int { return os.Getpid() }

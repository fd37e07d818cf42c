package kv739_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// cluster is three real servers on loopback.
type cluster struct {
	directory string
	addresses []string
	httpPorts []int
	options   []string             // of the command
	processes map[string]*exec.Cmd // by address
}

var lastPort atomic.Int32

// freePort stays below the ports that the kernel gives to connections.
func freePort() int {
	for {
		port := 20000 + int(lastPort.Add(1))
		if listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			listener.Close()
			return port
		}
	}
}

// newCluster writes the cluster file, which begins with the header.
func newCluster(header string) *cluster {
	c := &cluster{directory: must(os.MkdirTemp("", "kv739-go-")), processes: map[string]*exec.Cmd{}}
	for i := range 3 {
		c.addresses, c.httpPorts = append(c.addresses, fmt.Sprint("127.0.0.1:", freePort())), append(c.httpPorts, freePort())
		header += fmt.Sprintf("\n%s http=%d metrics=%d", c.addresses[i], c.httpPorts[i], freePort())
	}
	c.write("cluster.conf", header+"\n")
	c.write("kv739d.yaml", "")
	return c
}

// ownCluster is like newCluster, for one test. It prints the logs if that fails.
func ownCluster(t *testing.T, header string) *cluster {
	c := newCluster(header)
	t.Cleanup(func() {
		for _, log := range must(filepath.Glob(c.path("*.log"))) {
			if text := must(os.ReadFile(log)); t.Failed() {
				t.Logf("end of %s:\n%s", log, text[max(0, len(text)-2000):])
			}
		}
		c.close()
	})
	return c
}

func (c *cluster) path(name string) string { return filepath.Join(c.directory, name) }

func (c *cluster) write(name, text string) { must(0, os.WriteFile(c.path(name), []byte(text), 0o600)) }

func (c *cluster) target() string { return strings.Join(c.addresses, ",") }

// spawn starts a process that ends with the tests, even if they are killed.
func (c *cluster) spawn(address string, command ...string) {
	log := must(os.OpenFile(c.path(address+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	process := exec.Command("setpriv", append([]string{"--pdeathsig", "KILL"}, command...)...)
	process.Dir, process.Stdout, process.Stderr = c.directory, log, log
	must(0, process.Start())
	c.processes[address] = process
}

// start starts the servers that are down, and waits until the cluster is healthy.
func (c *cluster) start() {
	for i, address := range c.addresses {
		if c.processes[address] == nil {
			c.spawn(address, "kv739d", "--cluster", "cluster.conf", "--settings", "kv739d.yaml",
				"--listen", address, "--data", fmt.Sprint("data", i))
		}
	}
	for deadline := time.Now().Add(patience); !c.status().ready(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("the cluster is not healthy: " + c.kv739("status"))
		}
	}
}

type clusterStatus struct {
	Verdict string
	Level   int `json:"feature_level"`
	Servers []struct {
		Level int `json:"feature_level"`
	}
	Groups []struct{ Leader string }
}

func (s clusterStatus) ready() bool { return s.Verdict == "ok" && s.Level == s.Servers[0].Level }

func (c *cluster) status() (status clusterStatus) {
	output, _ := c.command("--json", "status").Output()
	_ = json.Unmarshal(output, &status)
	return status
}

// leader returns the leader of a group of a healthy cluster.
func (c *cluster) leader(group int) string {
	c.start()
	return cmp.Or(c.status().Groups[group].Leader, c.addresses[0])
}

func (c *cluster) command(arguments ...string) *exec.Cmd {
	command := exec.Command("kv739", slices.Concat([]string{"-c", "cluster.conf"}, c.options, arguments)...)
	command.Dir = c.directory
	return command
}

// kv739 runs the command, which must succeed.
func (c *cluster) kv739(arguments ...string) string { return outputOf(c.command(arguments...)) }

func outputOf(command *exec.Cmd) string {
	var errors strings.Builder
	command.Stderr = &errors
	output, err := command.Output()
	if err != nil {
		panic(fmt.Sprintf("%v: %v\n%s%s", command, err, output, &errors))
	}
	return strings.TrimSpace(string(output))
}

func (c *cluster) signal(address string, signal syscall.Signal) {
	must(0, c.processes[address].Process.Signal(signal))
}

func (c *cluster) kill(address string) {
	_ = c.processes[address].Process.Kill()
	_ = c.processes[address].Wait()
	delete(c.processes, address)
}

func (c *cluster) close() {
	for address := range c.processes {
		c.kill(address)
	}
	os.RemoveAll(c.directory)
}

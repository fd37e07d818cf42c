package kv739

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// A slower update would outlast its reservation, and only hold up the others.
	longestTurn      = 200 * time.Millisecond
	randomHolderBits = 20

	conflictPauseFactor = 32 // in latencies of the failed attempt
	longConflictPause   = 2 * time.Second
)

// contention paces the attempts of one Update, as kv/request/update.cc explains.
type contention struct {
	keys      []string // the group of the first has the reservation
	versions  map[string]uint64
	contended int    // the position of a key that changed between the last two reads
	holder    uint64 // names the reservation of this attempt; 0 if it has none

	conflicts int
	computing time.Duration // from the last read to its commit
	latency   time.Duration // of the last failed commit
	window    time.Duration // the longest pause
}

func newContention(keys []string) *contention {
	c := &contention{versions: make(map[string]uint64, len(keys))}
	for _, key := range keys {
		if _, seen := c.versions[key]; !seen {
			c.versions[key], c.keys = 0, append(c.keys, key)
		}
	}
	return c
}

// observe takes the result of a read of the keys.
func (c *contention) observe(read []Result) {
	for i, key := range slices.Backward(c.keys) {
		if c.conflicts > 0 && c.versions[key] != read[i].Version {
			c.contended = i
		}
		c.versions[key] = read[i].Version
	}
}

// pause prepares the attempt after a conflict, and returns how long to wait for it.
func (c *contention) pause(left time.Duration) time.Duration {
	earlier, otherKey := c.conflicts, c.contended != 0
	c.conflicts++
	c.keys, c.contended = slices.Concat(c.keys[c.contended:], c.keys[:c.contended]), 0
	if c.computing < longestTurn {
		c.holder = uint64(time.Now().UnixMilli())<<randomHolderBits | rand.Uint64N(1<<randomHolderBits)
		// Only the second read shows which of the keys is contended.
		if earlier == 0 || earlier == 1 && otherKey {
			return 0
		}
	}
	c.window = max(c.window, min(conflictPauseFactor*c.latency<<min(earlier, 2), longConflictPause), 4*c.latency)
	return rand.N(max(0, min(left/3, c.window)) + 1)
}

func (c *contention) timeout() error {
	return &Error{ErrTimeout, fmt.Sprintf("%d commits failed because the keys had changed", c.conflicts), context.DeadlineExceeded}
}

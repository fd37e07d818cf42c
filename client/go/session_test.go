package kv739

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"
)

func TestWriteWaitsForTheWindow(t *testing.T) {
	s := (&clusterMap{sessions: &sync.Map{}}).sessionOf(0)
	s.id = 7
	for sequence := uint64(1); sequence <= sessionWindow; sequence++ {
		if id, failed := s.begin(t.Context(), nil); failed != nil || id.Sequence != sequence || id.Floor != 1 {
			t.Fatal(id, failed)
		}
		if sequence != 1 && sequence != 100 {
			s.end(sequence)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if id, failed := s.begin(ctx, nil); failed == nil || !errors.Is(failed.err, context.DeadlineExceeded) || failed.inDoubt {
		t.Fatal(id, failed)
	}
	s.end(1)
	if id, failed := s.begin(t.Context(), nil); failed != nil || id.Sequence != sessionWindow+1 || id.Floor != 100 {
		t.Fatal(id, failed)
	}
}

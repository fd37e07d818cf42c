package kv739

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"

	"google.golang.org/grpc/metadata"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// clusterMap is one version of the cluster map. It does not change.
type clusterMap struct {
	*pb.GetMapResponse
	identity string    // ID-GENERATION
	sessions *sync.Map // from group to *session; shared by the maps of one identity
}

func identityOf(m *pb.GetMapResponse) string {
	return fmt.Sprintf("%016x-%016x", m.ClusterId, m.Generation)
}

func (m *clusterMap) ownerOf(key []byte) (group uint64, found bool) {
	slot := slotOf(key, m.HashTags)
	i := sort.Search(len(m.Slots), func(i int) bool { return m.Slots[i].Last >= slot })
	if i == len(m.Slots) {
		return 0, false
	}
	return m.Slots[i].Group, true
}

// nameCluster makes the servers of other clusters reject a call.
func (c *Client) nameCluster(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, clusterMetadata, c.cluster.Load().identity)
}

// adopt uses a map, unless it is older than the current one. The caller is
// inside c.fetching, or has the only reference to c.
func (c *Client) adopt(fetched *pb.GetMapResponse) {
	next := &clusterMap{fetched, identityOf(fetched), &sync.Map{}}
	if old := c.cluster.Load(); old != nil && old.identity == next.identity {
		if fetched.Epoch < old.Epoch {
			return
		}
		next.sessions = old.sessions
	}
	c.cluster.Store(next)
}

// refresh fetches the map, unless another call has replaced the outdated one.
// After a failure, the next write to the wrong group calls it again.
func (c *Client) refresh(ctx context.Context, outdated *clusterMap) {
	var fetched pb.GetMapResponse
	if c.cluster.Load() != outdated || c.call(ctx, methodGetMap, &pb.GetMapRequest{}, &fetched) != nil {
		return
	}
	if c.fetching.enter(ctx) {
		defer c.fetching.leave()
		if identityOf(&fetched) == c.cluster.Load().identity {
			c.adopt(&fetched)
		}
	}
}

// checkStranger considers the cluster that the server at the address has reported.
// It follows another generation of its own cluster, or its promoted standby.
func (c *Client) checkStranger(ctx context.Context, address, reported string) {
	if reported == "" || !c.fetching.enter(ctx) {
		return
	}
	defer c.fetching.leave()
	own := c.cluster.Load()
	if reported == own.identity {
		return
	}
	if promoted := c.findPromoted(ctx, address); promoted != nil {
		c.left = promotionOf(own.GetMapResponse)
		c.adopt(promoted)
	} else if strings.HasPrefix(reported, fmt.Sprintf("%016x-", own.ClusterId)) {
		if winner, err := c.vote(ctx); err == nil && winner.ClusterId == own.ClusterId {
			c.adopt(winner)
		}
	}
}

func promotionOf(m *pb.GetMapResponse) string {
	return fmt.Sprint(identityOf(m), m.Promotion.GetFromGeneration(), m.Promotion.GetTerm())
}

// findPromoted returns the server's map if its cluster has taken over from this
// client's. A promotion may be a drill, so no listed server may still serve the
// old cluster. A primary that was lost reports its old promotion when it returns.
func (c *Client) findPromoted(ctx context.Context, address string) *pb.GetMapResponse {
	own, theirs := c.cluster.Load(), c.ask(ctx, address)
	if theirs.err != nil || theirs.cluster.Promotion == nil ||
		theirs.cluster.Promotion.FromGeneration != own.Generation || promotionOf(theirs.cluster) == c.left {
		return nil
	}
	addresses := c.servers.inOrder()
	ballots := make(chan ballot, len(addresses))
	for _, address := range addresses {
		go func() { ballots <- c.ask(ctx, address) }()
	}
	for range addresses {
		if b := <-ballots; b.err == nil && identityOf(b.cluster) == own.identity && !b.cluster.Closed.GetDemoted() {
			return nil
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return theirs.cluster
}

// ballot is one server's part of a vote.
type ballot struct {
	address string
	cluster *pb.GetMapResponse
	err     *Error
}

// vote asks three servers at a time for the map, until more report one cluster
// than any other. It returns the newest map of that cluster.
func (c *Client) vote(ctx context.Context) (*pb.GetMapResponse, *Error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	votes := map[string][]ballot{}
	var err *Error
	for addresses := range slices.Chunk(c.servers.inOrder(), 3) {
		ballots := make(chan ballot, len(addresses))
		for _, address := range addresses {
			go func() { ballots <- c.ask(ctx, address) }()
		}
		for pending := len(addresses) - 1; pending >= 0; pending-- {
			if b := <-ballots; b.err == nil {
				votes[identityOf(b.cluster)] = append(votes[identityOf(b.cluster)], b)
			} else if err == nil || !b.err.Retryable() {
				err = b.err
			}
			if winners := leadingBy(votes, pending+1); winners != nil {
				return c.conclude(winners, addresses), nil
			}
		}
	}
	if len(votes) > 0 {
		err = failure(ErrUnavailable, "the servers belong to %d clusters; list only the servers of one", len(votes))
	}
	return nil, err
}

// leadingBy returns the ballots of the cluster that has this lead over all others.
func leadingBy(votes map[string][]ballot, lead int) []ballot {
	var first, second []ballot
	for _, ballots := range votes {
		if len(ballots) > len(first) {
			first, second = ballots, first
		} else if len(ballots) > len(second) {
			second = ballots
		}
	}
	if len(first)-len(second) < lead {
		return nil
	}
	return first
}

// conclude returns the newest map. The next call goes to a winner, in the random
// order of asked, so that it does not wait for a server that has not responded.
func (c *Client) conclude(winners []ballot, asked []string) *pb.GetMapResponse {
	slices.SortFunc(winners, func(a, b ballot) int { return slices.Index(asked, a.address) - slices.Index(asked, b.address) })
	c.servers.prefer(winners[0].address)
	newest := winners[0].cluster
	for _, b := range winners {
		if b.cluster.Epoch > newest.Epoch {
			newest = b.cluster
		}
	}
	return newest
}

func (c *Client) ask(ctx context.Context, address string) ballot {
	l, err := c.servers.dial(address)
	if err != nil {
		return ballot{err: err}
	}
	defer l.release()
	b := ballot{address: address, cluster: &pb.GetMapResponse{}}
	if s := l.attempt(ctx, rpc{method: methodGetMap, request: &pb.GetMapRequest{}, response: b.cluster}); s != nil {
		b.err = s.err
	}
	return b
}

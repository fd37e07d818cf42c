package kv739

import (
	"context"
	"slices"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// Txn is a transaction over any keys. If all comparisons hold, Then takes
// effect, and otherwise Else: all of a list or none. Gets see the state before
// the transaction. A list may write a key only once, and returns no old values.
type Txn struct {
	If   []Compare
	Then []Op
	Else []Op
}

// TxnResult is the result of a [Txn].
type TxnResult struct {
	Succeeded bool     // all comparisons held
	Results   []Result // one for each Op of the list that ran
}

// Compare is a condition on one key.
type Compare struct {
	key       string
	condition *pb.Comparison // without the key
}

// VersionIs holds if the key has this version. A missing key has version 0.
func VersionIs(key string, version uint64) Compare {
	return Compare{key, &pb.Comparison{Condition: &pb.Comparison_Version{Version: version}}}
}

// ValueIs holds if the key exists and has this value.
func ValueIs(key string, value []byte) Compare {
	return Compare{key, &pb.Comparison{Condition: &pb.Comparison_Value{Value: value}}}
}

// ExpiryIs holds if the key still has the Expiry of a [Result].
func ExpiryIs(key string, expiry uint64) Compare {
	return Compare{key, &pb.Comparison{Condition: &pb.Comparison_Expiry{Expiry: expiry}}}
}

// Present holds if the key exists.
func Present(key string) Compare {
	return Compare{key, &pb.Comparison{Condition: &pb.Comparison_Exists{Exists: true}}}
}

// Absent holds if the key does not exist.
func Absent(key string) Compare { return VersionIs(key, 0) }

// Txn runs a transaction. If an Op of the chosen list is impossible, it returns
// [ErrRefused], and nothing is written.
func (c *Client) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	return c.txn(ctx, txn, &pb.TxnRequest{})
}

// txn completes the request, and sends it.
func (c *Client) txn(ctx context.Context, txn Txn, request *pb.TxnRequest) (TxnResult, error) {
	request.Forward = true
	response := &pb.TxnResponse{}
	for _, compare := range txn.If {
		request.Comparisons = append(request.Comparisons,
			&pb.Comparison{Key: c.fullKey(compare.key), Condition: compare.condition.GetCondition()})
	}
	for _, op := range txn.Then {
		request.ThenOperations = append(request.ThenOperations, c.requestOf(op))
	}
	for _, op := range txn.Else {
		request.ElseOperations = append(request.ElseOperations, c.requestOf(op))
	}
	var err error
	if ops := slices.Concat(txn.Then, txn.Else); slices.ContainsFunc(ops, Op.writes) {
		firstKey := ops[0].key
		if len(txn.If) > 0 {
			firstKey = txn.If[0].key
		}
		err = c.write(ctx, rpc{method: methodTxn, request: request, response: response}, c.fullKey(firstKey), &request.Id)
	} else {
		err = c.call(ctx, methodTxn, request, response)
	}
	if err != nil {
		return TxnResult{}, err
	}
	result := TxnResult{Succeeded: response.Succeeded}
	for _, one := range response.Results {
		result.Results = append(result.Results, resultOf(one))
	}
	return result, nil
}

package kv

import (
	"fmt"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// OpOfPut checks a put request and converts it to an operation of the store.
func OpOfPut(r *apiv1.PutRequest, now time.Time) (crdtstore.Op, error) {
	op := crdtstore.Op{Path: r.GetPath(), Value: r.GetValue(), Narrow: r.GetNarrow(), Past: r.GetPast(), Reload: r.GetReload()}
	if err := CheckWritable(op.Path); err != nil {
		return op, err
	}
	if len(op.Value) > record.MaxInlineValue {
		return op, &api.Error{Code: api.CodeTooLarge, Message: fmt.Sprintf("value of %s: %d bytes, the limit here is %d", op.Path, len(op.Value), record.MaxInlineValue),
			Hint: "a larger one is written alone: by Upload, syncagent put PATH @FILE, or PUT " + RawPrefix + op.Path}
	}
	err := api.CheckMode(r)
	if err != nil {
		return op, err
	}
	op.Mode, op.Recognised = uint16(r.GetMode()), r.GetRecognised()
	if r.GetDefaultMode() {
		op.Mode = crdtstore.NoMode
	}
	op.Expires, err = api.Expiry(r, now)
	if err != nil {
		return op, err
	}
	op.IfVersion, err = PreconditionOf(r.GetIfVersion(), r.GetIfAbsent())
	return op, err
}

// OpOfDelete checks a delete request and converts it to an operation of the store.
func OpOfDelete(r *apiv1.DeleteRequest) (crdtstore.Op, error) {
	op := crdtstore.Op{Path: r.GetPath(), Delete: true, MustExist: !r.GetAllowMissing()}
	if err := CheckWritable(op.Path); err != nil {
		return op, err
	}
	var err error
	op.IfVersion, err = PreconditionOf(r.GetIfVersion(), false)
	return op, err
}

// opsOfBatch checks a batch as a whole.
func opsOfBatch(r *apiv1.BatchRequest, now time.Time) ([]crdtstore.Op, error) {
	if len(r.GetOps()) == 0 {
		return nil, BadRequest("a batch needs at least one operation")
	}
	if n := len(r.GetOps()); n > record.MaxSlots {
		return nil, &api.Error{Code: api.CodeTooLarge, Message: fmt.Sprintf("batch of %d operations, the limit is %d", n, record.MaxSlots)}
	}
	ops := make([]crdtstore.Op, len(r.GetOps()))
	seen := make(map[string]struct{}, len(ops))
	for i, o := range r.GetOps() {
		var err error
		switch o := o.GetOp().(type) {
		case *apiv1.Op_Put:
			ops[i], err = OpOfPut(o.Put, now)
		case *apiv1.Op_Delete:
			ops[i], err = OpOfDelete(o.Delete)
		default:
			err = BadRequest("neither put nor delete")
		}
		if err != nil {
			return nil, nthOp(i, err)
		}
		if _, twice := seen[ops[i].Path]; twice {
			return nil, nthOp(i, BadRequest("path %s is in the batch twice", ops[i].Path))
		}
		seen[ops[i].Path] = struct{}{}
	}
	return ops, nil
}

// nthOp says which operation of a batch was meant, and keeps code and hint.
func nthOp(i int, err error) error {
	e := *ErrorOf(err)
	e.Message = fmt.Sprintf("operation %d: %s", i+1, e.Message)
	return &e
}

// PreconditionOf parses a version with or without its index. It returns the zero version for absent, and nil for no condition.
func PreconditionOf(version string, absent bool) (*record.Version, error) {
	switch {
	case version != "" && absent:
		return nil, BadRequest("if_version and if_absent exclude each other")
	case absent:
		return new(record.Version), nil
	case version == "":
		return nil, nil
	}
	v, whole, err := record.ParseVersion(version)
	if err != nil {
		return nil, BadRequest("%v", err)
	}
	if whole {
		v.Index = crdtstore.AnyIndex
	}
	return &v, nil
}

// CheckWritable refuses paths that no user may name.
func CheckWritable(path string) error {
	if err := record.CheckPath(path); err != nil {
		return err
	}
	if record.Reserved(path) {
		return fmt.Errorf("path %s is reserved: %w", path, crdtstore.ErrDenied)
	}
	return nil
}

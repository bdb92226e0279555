package mlprivate

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// ErrUnsupported means that memberlist breaks an assumption of this package. A program that embeds
// the agent can select another version of it.
var ErrUnsupported = errors.New("this version of memberlist is not supported; build with the one in the agent's go.mod")

func unsupported(assumption, found string) error {
	return fmt.Errorf("%w (assumption %s: %s)", ErrUnsupported, assumption, found)
}

// checkLibrary checks the assumptions that need no running memberlist.
var checkLibrary = sync.OnceValue(func() error {
	return errors.Join(checkPrivateFields(reflect.TypeFor[memberlist.Memberlist]()), checkLabelForm())
})

// checkPrivateFields returns an error that names each private field that is not as List expects it.
func checkPrivateFields(list reflect.Type) error {
	var changed []string
	for name, ok := range map[string]bool{
		"awareness":  hasHealthScore(list),
		"broadcasts": hasField[*memberlist.TransmitLimitedQueue](list, "broadcasts"),
		"nodeLock":   hasField[sync.RWMutex](list, "nodeLock"),
		"nodeMap":    hasNodeMap(list),
		"nodes":      hasNodes(list),
		"nodeTimers": hasMapByName(list, "nodeTimers"),
		"tickerLock": hasField[sync.Mutex](list, "tickerLock"),
		"tickers":    hasField[[]*time.Ticker](list, "tickers"),
	} {
		if !ok {
			changed = append(changed, name)
		}
	}
	if len(changed) == 0 {
		return nil
	}

	slices.Sort(changed)
	return unsupported("PrivateFields", "missing or of another type: "+strings.Join(changed, ", "))
}

func hasHealthScore(list reflect.Type) bool {
	awareness, ok := list.FieldByName("awareness")
	return ok && awareness.Type.Kind() == reflect.Pointer && awareness.Type.Implements(reflect.TypeFor[healthScore]())
}

// hasNodes reports whether memberlist has a slice of pointers to nodes with the expected fields.
func hasNodes(list reflect.Type) bool {
	nodes, ok := list.FieldByName("nodes")
	if !ok || nodes.Type.Kind() != reflect.Slice || nodes.Type.Elem().Kind() != reflect.Pointer {
		return false
	}
	node := nodes.Type.Elem().Elem()
	if node.Kind() != reflect.Struct {
		return false
	}

	// The embedded Node has a State too, but memberlist never updates that one.
	status, _ := node.FieldByName("State")
	hasOwnState := len(status.Index) == 1 && hasField[memberlist.NodeStateType](node, "State")
	return hasOwnState && hasField[uint32](node, "Incarnation") && hasField[memberlist.Node](node, "Node")
}

// hasNodeMap reports whether memberlist has the elements of its slice of nodes in a map, too.
func hasNodeMap(list reflect.Type) bool {
	nodes, _ := list.FieldByName("nodes")
	byName, _ := list.FieldByName("nodeMap")
	return hasNodes(list) && hasMapByName(list, "nodeMap") && byName.Type.Elem() == nodes.Type.Elem()
}

func hasMapByName(list reflect.Type, name string) bool {
	f, ok := list.FieldByName(name)
	return ok && f.Type.Kind() == reflect.Map && f.Type.Key() == reflect.TypeFor[string]()
}

// hasField reports whether a struct has a field of this name with the type T.
func hasField[T any](t reflect.Type, name string) bool {
	f, _ := t.FieldByName(name)
	return f.Type == reflect.TypeFor[T]()
}

// healthScore is the part of memberlist that knows how slow this agent is.
type healthScore interface{ ApplyDelta(int) }

// private returns an unexported field. checkPrivateFields must verify its type.
func private[T any](m *memberlist.Memberlist, name string) *T {
	return (*T)(privateValue(m, name).Addr().UnsafePointer())
}

func privateValue(m *memberlist.Memberlist, name string) reflect.Value {
	return reflect.ValueOf(m).Elem().FieldByName(name)
}

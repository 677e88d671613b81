package kafka

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// nameGroups puts groups into a request by the fields that Kafka has for them, and returns those that it has put.
func nameGroups(req kmsg.Request) []string {
	v := reflect.ValueOf(req).Elem()
	names := []string{"a", "b"}
	list := v.FieldByName("Groups")
	switch {
	case list.IsValid():
		list.Set(reflect.MakeSlice(list.Type(), len(names), len(names)))
		for i, name := range names {
			group := list.Index(i)
			if group.Kind() == reflect.Struct {
				group = group.FieldByName("Group")
			}
			group.SetString(name)
		}
		return names
	case v.FieldByName("Group").IsValid():
		v.FieldByName("Group").SetString(names[0])
		return names[:1]
	}
	return nil
}

// failAll sets each error code of an answer, and gives each empty list one element for that.
func failAll(v reflect.Value, code int16) {
	for field, value := range v.Fields() {
		switch {
		case field.Name == "ErrorCode":
			value.SetInt(int64(code))
		case field.IsExported() && value.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct:
			value.Set(reflect.MakeSlice(field.Type, 1, 1))
			failAll(value.Index(0), code)
		}
	}
}

func TestRouting_eachRequestThatNamesAGroupFindsItsCoordinator(t *testing.T) {
	const code = 16
	routed := 0
	for _, a := range apis {
		if a.serve == nil || a.relayed != nil {
			continue
		}
		req := a.empty()
		if _, hasID := reflect.TypeOf(req).Elem().FieldByName("TransactionalID"); hasID {
			t.Errorf("%s names a transactional id, and is not relayed", a.name)
		}
		req.SetVersion(a.max)
		want := nameGroups(req)
		if (want == nil) != (a.route == nil) || (a.isOfMember && len(want) != 1) {
			t.Errorf("%s names the groups %q, and has the route %+v", a.name, want, a.route)
		}
		if want == nil || a.route == nil {
			continue
		}
		routed++
		one := req.ResponseKind()
		failAll(reflect.ValueOf(one).Elem(), code)
		if got := a.route.groups(req); !slices.Equal(got, want) || a.groupCode(one) != code {
			t.Errorf("%s goes to %q, and its answer has the code %d", a.name, got, a.groupCode(one))
		}
		if len(want) == 1 {
			continue
		}
		all := req.ResponseKind()
		a.route.join(all, one)
		part := a.route.groups(a.route.only(req, "b"))
		if !slices.Equal(part, want[1:]) || !slices.Equal(a.route.groups(req), want) || a.groupCode(all) != code {
			t.Errorf("%s is split into %q, and joined to %+v", a.name, part, all)
		}
	}
	if routed < 11 {
		t.Errorf("only %d requests have a route", routed)
	}
}

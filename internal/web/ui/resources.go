package ui

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/auth"
	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
)

// resourceRow is one resource of a pool.
type resourceRow struct {
	locks.ResourceView
	ID     string
	Holder *holderRow // nil if it has none
	URL    string     // of the form that disables or enables it; "" if the viewer may not use that
}

func newResourceRows(v *locks.KeyView, now locks.Time, isOperator, canAct bool) (rows []resourceRow) {
	holders := map[string]*holderRow{}
	for i := range v.Holders {
		holders[v.Holders[i].Origin.Resource] = new(newHolderRow(v.Key, &v.Holders[i], now, isOperator, false))
	}
	for _, r := range v.Resources {
		row := resourceRow{ResourceView: r, ID: rowID(isOperator, v.Key, r.Name), Holder: holders[r.Name]}
		if canAct && !r.IsRemoved() {
			row.URL = resourceURL(v.Key, r.Name)
		}
		rows = append(rows, row)
	}
	return rows
}

// action names what an operator can do with the resource.
func (r resourceRow) action() string {
	if r.Disabling != 0 {
		return "Enable"
	}
	return "Disable"
}

// describePool counts the resources of a pool by state.
func describePool(v *locks.KeyView) string {
	counts := map[locks.ResourceState]int{}
	for _, r := range v.Resources {
		counts[r.State]++
	}
	return explain.Pool(counts[locks.ResourceFree], counts[locks.ResourceHeld], counts[locks.ResourceDisabled])
}

// nextForResource returns the waiter that gets a resource when it is released, or nil.
func nextForResource(v *locks.KeyView, name string) *locks.WaiterView {
	isEnabled := slices.ContainsFunc(v.Resources, func(r locks.ResourceView) bool { return r.Name == name && r.Reason == "" })
	i := slices.IndexFunc(v.Waiters, func(w locks.WaiterView) bool { return locks.Matches(w.Origin.Resource, name) })
	if !isEnabled || i < 0 {
		return nil
	}
	return &v.Waiters[i]
}

// resourcePage is the view model of the form that disables a resource, or enables a disabled one.
type resourcePage struct {
	layout
	resourceRow
	Key, TypedReason, Problem string
}

const resourcePath = "/ui/resource"

// resourceURL is like forceURL, for that form.
func resourceURL(key, name string) string {
	return resourcePath + "?" + url.Values{"key": {key}, "resource": {name}}.Encode()
}

func (u *UI) serveResourceForm(w http.ResponseWriter, r *http.Request) {
	in := r.URL.Query()
	if u.authorizeKey(w, r, in.Get("key")) && u.authorize(w, r, auth.Operate, in.Get("key")) {
		u.writeResourceForm(w, r, in, "")
	}
}

// writeResourceForm shows the form, or why it cannot be used. problem is empty unless it was submitted.
func (u *UI) writeResourceForm(w http.ResponseWriter, r *http.Request, in url.Values, problem string) {
	key := in.Get("key")
	v, _, _ := u.cfg.Node.View([]byte(key), maxHoldersRead, 0)
	rows := newResourceRows(&v, u.cfg.Node.Now(), true, true)
	switch i := slices.IndexFunc(rows, func(row resourceRow) bool { return row.Name == in.Get("resource") && row.URL != "" }); {
	case !u.cfg.Active().Here:
		u.writeKeyMessage(w, r, http.StatusConflict, key, "Resource", "Only the active node can do this. Check the key there first.")
	case i < 0:
		u.writeKeyMessage(w, r, http.StatusConflict, key, "Resource", "This key has no such resource. Nothing was changed.")
	default:
		p := resourcePage{u.newLayout(r, "locks", rows[i].action()+" resource"), rows[i], key, in.Get("reason"), problem}
		p.Live = false
		writePage(w, r, formStatus(problem), resourceView(p))
	}
}

// handleResource disables a resource or, if the form names a disabling, ends that one. So a form that
// is old, or is sent again, never undoes a later disable. The node logs the change.
func (u *UI) handleResource(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	key := in.Get("key")
	if !ok || !u.authorizeKey(w, r, key) || !u.authorize(w, r, auth.Operate, key) {
		return
	}
	c := locks.Command{Op: locks.OpDisable, Key: []byte(key), Resource: []byte(in.Get("resource")), Value: []byte(strings.TrimSpace(in.Get("reason")))}
	if disabling, _ := strconv.ParseUint(in.Get("disabling"), 10, 64); disabling != 0 {
		c.Op, c.Token = locks.OpEnable, locks.Token(disabling)
	} else if err := u.cfg.CheckDisableReason(string(c.Value)); err != nil {
		u.writeResourceForm(w, r, in, "Nothing was changed. Reason: "+err.Error()+".")
		return
	}
	switch reply, ok := u.cfg.RunCommand(r, c); {
	case !ok || reply.Code == locks.Moved:
		u.Unconfirmed(w, r, key)
	case reply.Code == locks.ListChanged:
		redirect(w, r, keyURL(key))
	default:
		u.writeKeyMessage(w, r, http.StatusConflict, key, "Resource", "The request failed ("+reply.Code.String()+"). Nothing was changed.")
	}
}

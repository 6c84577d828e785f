package test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// handles may point to what keeps them, because they are no parts of it.
var handles = map[string]string{
	"agent.running":                        "the half of an Agent that exists while Run serves; a reload changes both under one lock",
	"agent.Agent":                          "the other half",
	"crdtstore/internal/feed.Subscription": "its holder ends it, which takes it off the list",
	"p2p/internal/flow.Transfer":           "its holder ends it, which frees the lane",
}

// A part gets what it needs when it is made. With a pointer to its owner it could use everything, and nobody could read it alone.
func TestNoPartPointsToItsOwner(t *testing.T) {
	t.Parallel()
	found, err := pointersToOwners(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range slices.Sorted(maps.Keys(found)) {
		if handles[part] == "" {
			t.Errorf("%s points to its owner %s: pass it what it needs", part, found[part])
		}
	}
	for handle := range handles {
		if found[handle] == "" {
			t.Errorf("%s needs no exemption any more", handle)
		}
	}
}

func TestPointersToOwnersAreFound(t *testing.T) {
	t.Parallel()
	const types = "package a; type owner struct{ parts map[int]*part }; type other struct{ next *other };"
	for source, want := range map[string]string{
		"type part struct{ n other }": "",
		"type part struct{ o *owner }; func newOwner() { o := &owner{}; o.parts[0] = &part{o} }":       "a.part",
		"type part struct{ *owner }; func (o *owner) add() { o.parts[0] = &part{owner: o} }":           "a.part",
		"type part struct{ o *owner }; func newPart(o *owner) *part { return &part{o: o} }":            "a.part",
		"type part struct{ o *owner }; func (p *part) adopt(o *owner) { p.o = o }":                     "a.part",
		"type job struct{ o *other }; func (o *other) run() { _ = job{o: o} }":                         "",
		"type job struct{ o *other; a *a; b *b }; func (o *other) run() { _ = job{o: o} }":             "a.job",
		"type part struct{ o *other }; func newPart(o *other) *part { return &part{o: o} } // sibling": "",
	} {
		found, err := pointersToOwners(fstest.MapFS{"a/a.go": {Data: []byte(types + source)}})
		if got := strings.Join(slices.Sorted(maps.Keys(found)), " "); err != nil || got != want {
			t.Errorf("%s: found %q, %v", source, got, err)
		}
	}
}

// pointersToOwners returns the owners of the product's types that point to theirs. An owner has the part among its fields, or makes it in
// a method and hands itself over. Imports have no cycles, so both are in one package.
func pointersToOwners(tree fs.FS) (owners map[string]string, err error) {
	packages := map[string][]*ast.File{}
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && !isProduct(name):
			return fs.SkipDir
		case path.Ext(name) != ".go", strings.HasSuffix(name, "_test.go"), strings.HasSuffix(name, ".pb.go"):
			return nil
		}
		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.SkipObjectResolution)
		packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the tree: %w", err)
	}
	owners = map[string]string{}
	for dir, files := range packages {
		for part, owner := range ownersIn(files) {
			owners[dir+"."+part] = owner
		}
	}
	return owners, nil
}

func isProduct(dir string) bool {
	return !slices.Contains(ignored, dir) && dir != "test" && dir != "tools" && path.Base(dir) != "testdata"
}

// maxHelperPointers tells the state of one call, such as a reader or a cursor, from a part that has parts of its own.
const maxHelperPointers = 2

func ownersIn(files []*ast.File) map[string]string {
	owners, makers := map[string]string{}, map[string]string{}
	has, points := map[string][]string{}, map[string][]string{} // struct -> types in its fields; those that a field is a plain pointer to
	for _, file := range files {
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				maps.Copy(makers, madeWithReceiver(n))
			case *ast.TypeSpec:
				s, isStruct := n.Type.(*ast.StructType)
				if !isStruct {
					continue
				}
				for _, field := range s.Fields.List {
					has[n.Name.Name] = append(has[n.Name.Name], typesIn(field.Type)...)
					if to := pointee(field.Type); to != "" {
						points[n.Name.Name] = append(points[n.Name.Name], to)
					}
				}
			}
		}
	}
	for part, targets := range points {
		for _, target := range targets {
			keeps := reaches(has, target, part, map[string]bool{})
			handsOver := makers[part] == target && len(targets) > maxHelperPointers
			if target != part && (keeps || handsOver) {
				owners[part] = target
			}
		}
	}
	return owners
}

// madeWithReceiver returns the types of the literals in a method that have its receiver as a field, with the type of that.
func madeWithReceiver(method *ast.FuncDecl) map[string]string {
	made := map[string]string{}
	if method.Recv == nil || len(method.Recv.List[0].Names) == 0 {
		return made
	}
	receiver := method.Recv.List[0]
	for n := range ast.Preorder(method) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok {
			continue
		}
		for _, value := range literal.Elts {
			if pair, keyed := value.(*ast.KeyValueExpr); keyed {
				value = pair.Value
			}
			if nameOf(value) == receiver.Names[0].Name {
				made[nameOf(literal.Type)] = pointee(receiver.Type)
			}
		}
	}
	return made
}

// typesIn returns the names of this package in a type. Functions and interfaces hide what they lead to.
func typesIn(typ ast.Expr) (names []string) {
	ast.Inspect(typ, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncType, *ast.InterfaceType, *ast.SelectorExpr:
			return false
		case *ast.Ident:
			names = append(names, n.Name)
		}
		return true
	})
	return names
}

func reaches(has map[string][]string, from, to string, seen map[string]bool) bool {
	if seen[from] {
		return false
	}
	seen[from] = true
	return slices.ContainsFunc(has[from], func(next string) bool { return next == to || reaches(has, next, to, seen) })
}

// pointee returns T for *T, and nameOf the name of an identifier. Both return "" for anything else.
func pointee(typ ast.Expr) string {
	if star, ok := typ.(*ast.StarExpr); ok {
		return nameOf(star.X)
	}
	return ""
}

func nameOf(e ast.Expr) string {
	if id, ok := e.(*ast.Ident); ok {
		return id.Name
	}
	return ""
}

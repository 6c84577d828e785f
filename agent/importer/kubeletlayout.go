package importer

import (
	"os"
	"path"
	"path/filepath"
)

// kubeletLayout is what the input has in the kubelet's directories of one volume, selected or not.
type kubeletLayout struct {
	inData, inDated map[string]bool // names
	dataIsLink      bool            // so ..data has the names of the dated directory
	hasCopies       bool            // one of the names has an original
}

func (i *Importer) addToLayout(e kubeletEntry) {
	l := i.layoutOf(e.volume())
	l.hasCopies = l.hasCopies || (e.name != "" && i.hasOriginal(e))
	isData := path.Base(e.dir) == kubeletData
	switch {
	case e.name == "":
		l.dataIsLink = l.dataIsLink || isData
	case isData:
		l.inData[e.name] = true
	case isKubeletDated(e.dir):
		l.inDated[e.name] = true
	}
}

// layoutOf returns the layout of a volume. A stream must have ended.
func (i *Importer) layoutOf(volume string) *kubeletLayout {
	if l := i.kubelet.layouts[volume]; l != nil {
		return l
	}
	l := &kubeletLayout{inData: map[string]bool{}, inDated: map[string]bool{}}
	i.kubelet.layouts[volume] = l
	if i.stream { // indexStream fills it
		return l
	}
	dirs, _ := os.ReadDir(filepath.Join(i.dir, volume)) // the import reports what it cannot read
	for _, dir := range dirs {
		if !isKubeletName(dir.Name()) {
			continue
		}
		names, _ := os.ReadDir(filepath.Join(i.dir, volume, dir.Name()))
		for _, name := range names {
			i.addToLayout(kubeletEntry{path.Join(volume, dir.Name()), name.Name()})
		}
	}
	return l
}

// indexStream makes the layouts of the volumes among some directories, and prepares inputHas for all of these.
func (i *Importer) indexStream(within map[string]bool) error {
	entries := map[kubeletEntry]bool{}
	err := i.kubelet.names.index(within, func(name string) {
		if e := kubeletEntryOf(name); e.dir != "" && within[e.volume()] {
			entries[e] = true
		}
	})
	for e := range entries {
		i.addToLayout(e)
	}
	return err
}

package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/checkpointpb"
	"waypoint/api/recipepb"
	"waypoint/internal/amount"
	"waypoint/internal/statedir"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/savedimage"
)

// errUnreadableImage marks an image that neither the engine nor a registry gives to a job.
var errUnreadableImage = errors.New("the image cannot be read")

// neededImage is an image without which a checkpoint does not run.
type neededImage struct {
	name   string
	recipe *recipepb.Recipe // nil for the images of databases and of restic
}

// mayHaveMoved reports whether the name may stand for another program than in an earlier checkpoint. The tags of
// databases are unique, and any restic will do.
func (n neededImage) mayHaveMoved() bool {
	return n.recipe != nil && !strings.Contains(n.name, "sha256:")
}

func neededImages(c *checkpointpb.Checkpoint, recipes []*recipepb.Recipe) (all []neededImage) {
	add := func(name string, recipe *recipepb.Recipe) {
		if name != "" && !slices.ContainsFunc(all, func(n neededImage) bool { return n.name == name }) {
			all = append(all, neededImage{name, recipe})
		}
	}
	for _, recipe := range recipes {
		if !recipe.GetTask() {
			add(recipe.GetImage(), recipe)
		}
	}
	for _, db := range c.GetDatabases() {
		add(db.GetRecord().GetSpec().GetImage(), nil)
	}
	for _, v := range c.GetVolumes() {
		add(v.GetToolImage(), nil)
	}
	return all
}

func imageBucket(j Job) savedimage.Bucket {
	return savedimage.Bucket{API: checkpointpb.NewSavedImageServiceClient(j.Conn)}
}

// saveImages copies the images that a checkpoint needs to the bucket. An image that cannot be read must not keep the
// data from being saved, so it is added to the checkpoint's LeftOut.
func saveImages(
	ctx context.Context, j Job, c *checkpointpb.Checkpoint, recipes []*recipepb.Recipe,
) (images []*checkpointpb.Image, err error) {
	for _, needed := range neededImages(c, recipes) {
		saved, err := saveImage(ctx, j, needed)
		switch {
		case errors.Is(err, errUnreadableImage) && ctx.Err() == nil:
			j.Printf("Warning: %v\n", err)
			shown := cmp.Or(needed.recipe.GetSourceImage(), needed.name)
			c.LeftOut = append(c.LeftOut, fmt.Sprintf("image %.900s, which could not be read", shown))
		case err != nil:
			return nil, err
		default:
			images = append(images, saved)
		}
	}
	return images, nil
}

// SaveImageAhead copies the image of a version that is about to start. It gives up soon if the bucket is away.
func SaveImageAhead(ctx context.Context, j Job, name string) (*checkpointpb.Image, error) {
	const probeLimit, uploadLimit = 3 * time.Second, 10 * time.Minute
	probeCtx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if err := imageBucket(j).Try(probeCtx); err != nil {
		return nil, fmt.Errorf("try the cluster's bucket: %w", err)
	}
	j.Printf("saving the image in the cluster's bucket\n")
	ctx, cancel = context.WithTimeout(ctx, uploadLimit)
	defer cancel()
	return saveImage(ctx, j, neededImage{name: name})
}

func saveImage(ctx context.Context, j Job, needed neededImage) (*checkpointpb.Image, error) {
	bucket := imageBucket(j)
	found, err := bucket.API.FindImage(ctx, &checkpointpb.FindImageRequest{Name: needed.name})
	if err != nil {
		return nil, fmt.Errorf("look for image %s in the bucket: %w", needed.name, err)
	}
	isKnown := found.GetImage() != nil && !needed.mayHaveMoved()
	if isKnown && found.GetInOwnFolder() {
		return found.GetImage(), nil
	}
	temp, err := statedir.NewTemp("image")
	if err != nil {
		return nil, err
	}
	defer temp.Remove()
	image, err := exportImage(ctx, j, needed, temp.Path)
	if err != nil && isKnown {
		image, err = bucket.Open(ctx, found.GetCheckpointId(), found.GetImage())
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadableImage, err)
	}
	saved, err := bucket.Save(ctx, needed.name, image)
	if err == nil {
		j.Printf("saved image %s (%s)\n", needed.name, amount.Bytes(saved.GetBytes()))
	}
	return saved, err
}

// exportImage reads an image with a digest from its registry, and any other from the engine. It then tries the other.
func exportImage(ctx context.Context, j Job, needed neededImage, dir string) (v1.Image, error) {
	if needed.recipe.GetConfined() {
		ctx = plugin.WithoutLogins(ctx, j.Spec.GetProject())
	}
	hasDigest := strings.Contains(needed.name, "@")
	var login string
	var values map[string]string
	if hasDigest && needed.recipe != nil {
		opened, _ := OpenRecipe(ctx, j.Job, needed.recipe) // Most images can be read without the project file's login.
		login = opened.Login()
		values = opened.ArtifactValues()
	}
	export := func(fromRegistry bool) (v1.Image, error) {
		named := &plugin.Image{Name: needed.name, Pushed: fromRegistry, Login: login}
		artifact := &plugin.Artifact{Description: needed.name, Image: named, Values: values}
		return registry.Push{Engine: engine.Images{}}.Export(ctx, artifact, dir)
	}
	image, err := export(hasDigest)
	isOnlyInEngines := strings.HasPrefix(needed.name, "sha256:")
	if err != nil && !isOnlyInEngines {
		if other, otherErr := export(!hasDigest); otherErr == nil {
			return other, nil
		}
	}
	return image, err
}

// RestoreImages brings the images of a checkpoint back from the bucket, and returns their new names by their old ones.
func RestoreImages(ctx context.Context, j Job, c *checkpointpb.Checkpoint) (map[string]string, error) {
	names := map[string]string{}
	for _, saved := range c.GetImages() {
		name, err := restoreImage(ctx, j, c.GetId(), saved)
		if err != nil {
			return nil, fmt.Errorf("restore image %s: %w", saved.GetName(), err)
		}
		names[saved.GetName()] = name
	}
	return names, nil
}

func restoreImage(ctx context.Context, j Job, checkpointID string, saved *checkpointpb.Image) (string, error) {
	image, err := imageBucket(j).Open(ctx, checkpointID, saved)
	if err != nil {
		return "", err
	}
	// A test must also read the layers that the cluster still has.
	if j.Spec.GetCheckpoint().GetIsolated() && j.Spec.GetPartOf() == nil {
		if err := savedimage.Verify(image); err != nil {
			return "", err
		}
	}
	return registry.Push{Engine: engine.Images{}}.Import(ctx, image, j.Output())
}

// FetchUnsavedImage is like RestoreImages, for an image that only the engine or a registry has. The copy outlasts the
// deployments that a restore destroys.
func FetchUnsavedImage(ctx context.Context, j Job, recipe *recipepb.Recipe) (string, error) {
	temp, err := statedir.NewTemp("image")
	if err != nil {
		return "", err
	}
	defer temp.Remove()
	image, err := exportImage(ctx, j, neededImage{recipe.GetImage(), recipe}, temp.Path)
	if err != nil {
		return "", err
	}
	return registry.Push{Engine: engine.Images{}}.Import(ctx, image, j.Output())
}

// toolImage returns the name by which a job that saves a checkpoint runs the image with restic on this machine. If no
// registry has the image, as after a restore without one, it comes from the bucket.
func (j Job) toolImage(ctx context.Context, name string) (string, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	_, pullErr := e.Images.Provide(ctx, &plugin.Artifact{Image: &plugin.Image{Name: name, Pushed: true}}, io.Discard)
	if pullErr == nil {
		return name, nil
	}
	found, err := imageBucket(j).API.FindImage(ctx, &checkpointpb.FindImageRequest{Name: name})
	if err != nil || found.GetImage() == nil {
		return "", errors.Join(pullErr, err)
	}
	return restoreImage(ctx, j, found.GetCheckpointId(), found.GetImage())
}

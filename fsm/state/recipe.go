package state

import (
	"slices"

	"waypoint/api/recipepb"
)

func recipeTable() *table[*recipepb.Recipe] {
	return &table[*recipepb.Recipe]{
		name: "recipes",
		id:   func(k key, r *recipepb.Recipe) key { return k.str(r.GetId()) },
	}
}

// RecipeAAD returns the associated data with which the content of a recipe is sealed.
func RecipeAAD(id string) []byte { return []byte("recipe/" + id) }

// Recipe returns the recipe of a deployment, or nil.
func (tx *Tx) Recipe(deploymentID string) *recipepb.Recipe {
	return tx.tables.recipes.get(tx, key{}.str(deploymentID))
}

// Recipes lists all recipes by ID.
func (tx *Tx) Recipes() []*recipepb.Recipe {
	return slices.Collect(tx.tables.recipes.ascend(tx, primary, nil))
}

// Package overload keeps an app useful that gets more requests than it can serve. Without it, such an app builds a
// queue that is longer than its visitors' patience, and then works only for those who have left.
//
// It must not know HTTP, instances or the cluster. Each server has its own Limiter for an app, and all of them see the
// same response times. They only tell each other when to begin.
//
// A Limiter has three stages, and each needs its own evidence:
//
//  1. Watching. All requests pass.
//  2. Holding, once the app has a standing queue. The app gets as many requests as it answers quickly, and the others
//     wait here, where leaving wastes no work. Known visitors go first. Nobody is refused.
//  3. Shedding, once visitors give up although the app works at its capacity. The newest request goes first, and one
//     that has waited for a second is refused.
//
// Holding cannot wait for visitors to give up: at ten times the capacity, five seconds of patience put 45 seconds of
// work into the app's queue, from where nothing can take it back.
//
// # Where the ideas come from
//
// As in CoDel (RFC 8289), a queue stands only if even the quickest request is slow. So only a leading answer counts,
// which is one that no later request has overtaken. A request that was overtaken is slow by itself, as a report or a long
// poll is, and gives up its place. The limit follows the gradient of Netflix's concurrency-limits and of Envoy's adaptive
// concurrency filter. Those refuse as soon as the limit is reached, and take a slow kind of page for overload, which is
// why no port of them is used. The change to last in, first out is from "Fail at Scale" (ACM Queue 13(8)).
package overload

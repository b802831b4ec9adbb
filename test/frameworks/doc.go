// Package frameworks deploys new projects of web frameworks with "waypoint init" and "waypoint up".
//
// The tests have no network, so their base images are stand-ins that already have all packages. Django, Rails and
// Next.js come from their generators. Laravel's generator needs Packagist, so its project is written by hand.
//
// The tests have the build tag "frameworks", and "make test-frameworks" runs them.
package frameworks

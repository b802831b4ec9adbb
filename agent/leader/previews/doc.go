// Package previews has the two tasks of the leader that look after previews. One compares them with the open pull
// requests of their Git hosts, and the other takes each preview from one job to the next.
//
// It must not know what those jobs do, nor what a webhook has said. Only the times of the next comparisons and the
// hosts' last answers are in its memory: a new leader compares all projects at once.
//
// # When a preview loses its place
//
// At the project's "limit", further previews wait, the most recent push first. The first in the queue takes the place
// of a preview that has no job to run:
//
//   - Has never had anything to visit, because its commit fails: to a newer push at once, and to any other an hour
//     after its last push.
//   - Was made by "waypoint preview up": never.
//   - Any other: to a newer push, a day after its last push or "waypoint preview up".
//
// # Events
//
// The leader compares the previews with the host's open pull requests at the project's poll interval, after each
// webhook, and at least once an hour. With a token, a comparison that finds no change does not count toward GitHub's
// rate limit.
//
//   - A push: The newest commit is deployed when the running job has ended. Apps that it no longer has are removed.
//   - The pull request is closed or deleted, loses its branch or its label, or gets a base that no workspace follows:
//     The preview's jobs are canceled, and it is removed.
//   - The pull request is reopened: It gets a new preview, with fresh data.
//   - The commit fails to build or start: The former version keeps serving. Push again, or run "waypoint preview up 42
//     -ref=BRANCH".
//   - The copy fails, or a job loses its runner or cannot fetch its commit: The step is tried six times, with ten
//     minutes of pauses in all, and again after a push.
//   - The removal fails, as when a machine is off: It is tried until it succeeds, at least every 15 minutes, and no
//     longer counts toward "limit". If the machine is gone for good, run "waypoint workspace destroy -force pr-42".
//   - The host does not answer, or only in part: Nothing is removed. When the host is back, interrupted deployments are
//     tried again.
//   - You run "waypoint preview destroy 42": The preview is removed. The next push makes a new one.
//   - You have made a workspace "pr-42" by hand, or set configuration for it ahead of its preview: It is left alone,
//     and the pull request gets no preview.
//   - You change the block: "public", "label", "limit" and "idle" apply to all previews. One that never had a URL also
//     takes the new "prepare", and is removed to start again if "from" has changed.
//   - You remove the block: No preview is made or updated. Those that run go away with their pull requests.
//   - You give the same server and path another URL, as with SSH or without ".git": The previews stay, and their
//     statuses go on.
//   - You change to another repository, rename it, or remove it: The previews are removed, except those of CI.
//   - You set "-git-host=none": The previews stay until you destroy them.
//   - You destroy the project: Run "waypoint preview destroy -all" first.
//   - You run "operator snapshot restore": The previews and the block stay as they are.
package previews

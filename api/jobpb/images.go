package jobpb

// ImageStage is the name of the stages whose messages say that the tag of an app's image has moved.
const ImageStage = "image"

// MovesToConfirm returns the messages of these stages if the job has ended because of Spec.AskImages, or else nil.
func (j *Job) MovesToConfirm() (moves []string) {
	if !j.GetSpec().GetAskImages() || j.GetState() != State_STATE_CANCELED || j.GetCancelRequested() {
		return nil
	}
	for _, stage := range j.GetStages() {
		if stage.GetName() == ImageStage {
			moves = append(moves, stage.GetMessage())
		}
	}
	return moves
}

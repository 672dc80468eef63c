//! Elections that compare the replicas' logs.
use super::Controller;
use crate::image::Image;
use wellhead_base::TopicId;

impl Controller {
    /// The available replica that has reported the most complete log.
    pub fn best_replica(&self, _image: &Image, _topic: TopicId, _partition: i32) -> Option<i32> {
        None
    }
}

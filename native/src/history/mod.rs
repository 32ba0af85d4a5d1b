//! A history as columns of numbers, and its conversion from and to Python objects.

mod last_reads;
mod list_index;
pub mod objects;
pub mod queries;
pub mod rows;
pub mod steps;
pub mod table;
pub mod values;

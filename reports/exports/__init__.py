"""Files for other programs: JSON, JUnit XML, Markdown and GitHub annotations."""

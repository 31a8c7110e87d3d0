mod bundles;
mod detached;
mod files;
mod node;
mod pages;

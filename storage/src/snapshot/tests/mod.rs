mod additions;
mod bundles;
mod detached;
mod files;
mod growth;
mod node;
mod pages;

mod bundles;
mod files;
mod node;
mod pages;

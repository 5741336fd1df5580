module app {
    requires holdfast;
}

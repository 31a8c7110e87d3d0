import { render } from "preact";
import { identify } from "./api/identify";
import { App } from "./shell/App";
import "./style/theme.css";
import "./style/shell.css";
import "./style/parts.css";
import "./style/forms.css";
import "./style/table.css";
import "./style/figures.css";

render(<App />, document.body);
void identify();

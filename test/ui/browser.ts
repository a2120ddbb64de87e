// A real Chromium for the tests of the dashboard.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import {
  type Browser,
  type BrowserContextOptions,
  chromium,
  type Locator,
  type Page,
} from "playwright-core";

const executablePath = (process.env.PATH ?? "")
  .split(delimiter)
  .flatMap((folder) => ["chromium", "chromium-browser"].map((name) => join(folder, name)))
  .find((path) => existsSync(path));

export const skip = executablePath === undefined && "no chromium (Debian: apt install chromium)";
const waitMsMax = 60_000;

export function launch(): Promise<Browser> {
  assert.ok(executablePath, `${skip}`);
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** One open page. Its end fails if a script threw, or broke the content policy. */
export class Tab implements AsyncDisposable {
  readonly page: Page;
  readonly #pageErrors: string[] = [];

  private constructor(page: Page) {
    this.page = page;
    page.setDefaultTimeout(waitMsMax);
    page.on("pageerror", (error) => this.#pageErrors.push(error.stack ?? error.message));
    page.on("console", (message) => {
      if (/Content.Security.Policy|Trusted/i.test(message.text())) {
        this.#pageErrors.push(message.text());
      }
    });
  }

  static async open(
    browser: Browser,
    url: string,
    options: BrowserContextOptions = {},
  ): Promise<Tab> {
    const tab = new Tab(
      await browser.newPage({ viewport: { width: 1280, height: 860 }, ...options }),
    );
    await tab.page.goto(url);
    return tab;
  }

  card(name: string): Locator {
    return this.page.getByRole("region", { name, exact: true });
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole("button", { name, exact: true });
  }

  field(label: string): Locator {
    return this.page.getByLabel(label, { exact: true });
  }

  async visit(view: string): Promise<void> {
    await this.page.getByRole("navigation").getByRole("link", { name: view }).click();
  }

  async logIn(user: string, password: string): Promise<void> {
    await this.field("User").fill(user);
    await this.field("Password").fill(password);
    await this.button("Log in").click();
  }

  /** Confirms the open question. */
  async confirm(): Promise<void> {
    await this.button(/^Yes, /).click();
  }

  /**
   * Presses a button that asks a question with a double click, with two single clicks, and with a
   * held Enter key. Each time, the question must stay open, and is then cancelled.
   */
  async repeatInputOn(button: Locator): Promise<void> {
    const { keyboard, mouse } = this.page;
    const dialog = this.page.getByRole("dialog");
    const cancel = () => dialog.getByRole("button", { name: "Cancel" }).click();

    await button.click({ clickCount: 2, delay: 30 });
    await cancel();

    await button.click();
    await dialog.waitFor();
    await mouse.down();
    await mouse.up();
    await cancel();

    await button.focus();
    await keyboard.down("Enter");
    await dialog.waitFor();
    for (let i = 0; i < 3; i++) await keyboard.down("Enter");
    await keyboard.up("Enter");
    await cancel();
  }

  /** The label or the text of the element that has the keyboard focus. */
  focusedName(): Promise<string> {
    return this.page.evaluate(
      "document.activeElement.ariaLabel ?? document.activeElement.innerText",
    );
  }

  /** Waits until a text is on screen. */
  async waitForText(text: string | RegExp, card?: string): Promise<void> {
    await (card === undefined ? this.page : this.card(card)).getByText(text).first().waitFor();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.close();
    assert.deepEqual(this.#pageErrors, []);
  }
}

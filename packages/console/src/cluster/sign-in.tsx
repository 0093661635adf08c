import { useSignal } from "@preact/signals";
import { t } from "../preferences.ts";
import { signIn, signInWithKey } from "./api.ts";
import { refresh } from "./live.ts";

export function SignIn() {
  const user = useSignal("");
  const secret = useSignal("");
  const key = useSignal<File | undefined>(undefined);
  const problem = useSignal("");
  const submit = async (event: Event) => {
    event.preventDefault();
    try {
      if (key.value === undefined) await signIn(user.value, secret.value);
      else await signInWithKey(user.value, await key.value.text());
      await refresh();
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  return (
    <form class="card sign-in" onSubmit={(event) => void submit(event)}>
      <h1>{t("Sign in", "登录")}</h1>
      <label>
        {t("User", "用户")}
        <input
          autocomplete="username"
          value={user.value}
          onInput={(event) => (user.value = event.currentTarget.value)}
        />
        <small>{t("Leave it empty to sign in with a token.", "使用令牌登录时留空。")}</small>
      </label>
      <label>
        {t("Password or token", "密码或令牌")}
        <input
          type="password"
          autocomplete="current-password"
          required={key.value === undefined}
          value={secret.value}
          onInput={(event) => (secret.value = event.currentTarget.value)}
        />
      </label>
      <label>
        {t("Or the user's key file", "或该用户的密钥文件")}
        <input type="file" onChange={(event) => (key.value = event.currentTarget.files?.[0])} />
        <small>
          {t(
            "Use it only at a replica that you trust: this page can read the key.",
            "仅在你信任的副本上使用：此页面可以读取该密钥。",
          )}
        </small>
      </label>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      <button type="submit" class="primary">
        {t("Sign in", "登录")}
      </button>
    </form>
  );
}

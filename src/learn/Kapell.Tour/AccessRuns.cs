using System.Buffers.Text;
using System.Text;

namespace Kapell.Tour;

/// <summary>The commands and checks of the chapters about who reaches what.</summary>
internal static class AccessRuns
{
    private const string Apply = ClusterRuns.Apply;

    public static async Task DoorAsync(Stage stage)
    {
        static string Ask(string certificate) => "kapell lab exec server1 sh -c 'cd \"$LAB_PKI\"; curl -sS --noproxy 127.0.0.1 --http1.1 "
            + $"--cacert etcd-ca.crt --cert {certificate}.crt --key {certificate}.key $ETCDCTL_ENDPOINTS/version'";
        Ran refused = await stage.RunAsync(Ask("apiserver-kubelet-client"));
        Ran known = await stage.InsistAsync(Ask("apiserver-etcd-client"));
        // Only the certificate differs between the two commands.
        stage.Check(!refused.IsGood && known.IsGood, "etcd refuses a certificate that is not meant for it", "etcd용이 아닌 인증서는 거부된다");
    }

    public static async Task CallsAsync(Stage stage)
    {
        // Rejecting ports below Linux's ephemeral range blocks all servers, but not the replies to outgoing connections.
        await stage.RunAsync("kapell lab exec node1 nft 'add table inet closed; "
            + "add chain inet closed calls { type filter hook input priority 0; }; "
            + "add rule inet closed calls iifname != lo tcp dport 1-32767 reject with tcp reset'");
        try
        {
            await stage.CreateAsync($"{Apply} run unasked --image=nginx {ClusterRuns.On("node1")}");
            stage.Check((await stage.RunAsync($"{Apply} wait pod/unasked --for=condition=Ready --timeout=10m")).IsGood,
                "the pod runs, and nobody could call its node", "아무도 노드를 호출할 수 없는데 파드가 실행된다");
            stage.Check(!(await stage.RunAsync($"{Apply} logs unasked")).IsGood,
                "its logs cannot be read: for them the API server does call the kubelet", "로그는 읽을 수 없다. 이때는 API 서버가 kubelet을 호출하기 때문이다");
        }
        finally
        {
            await stage.RunAsync("kapell lab exec node1 nft delete table inet closed");
            await stage.RunQuietlyAsync($"{Apply} delete pod unasked --wait=false");
        }
    }

    public static async Task GatesAsync(Stage stage)
    {
        Ran wrong = await stage.RunAsync($"{Apply} create configmap Wrong_Name");
        stage.Check(!wrong.IsGood, "the wrong name was refused", "잘못된 이름은 거부된다");
        await stage.CreateAsync($"{Apply} create clusterrolebinding reader --clusterrole=view --user=reader");
        await stage.UntilAsync("rights", async () => (await stage.RunQuietlyAsync($"{Apply} get configmaps --as=reader")).IsGood);
        Ran forbidden = await stage.RunAsync($"{Apply} delete configmap kube-root-ca.crt --as=reader");
        await stage.RunQuietlyAsync($"{Apply} delete clusterrolebinding reader");
        stage.Check(!forbidden.IsGood && forbidden.Says("Forbidden"), "who may only read cannot delete", "읽기 권한만으로는 지울 수 없다");
        Ran stored = await stage.InsistAsync("kapell lab exec server1 etcdctl get /registry/configmaps/default/ --prefix --keys-only");
        stage.Check(stored.IsGood && !stored.Says("Wrong")
            && stored.Says("kube-root-ca.crt"), "etcd has nothing of it", "etcd에는 아무것도 남지 않았다");
    }

    public static async Task SecretsAsync(Stage stage)
    {
        await stage.CreateAsync($"{Apply} create secret generic login --from-literal=password=correct-horse");
        Ran raw = await stage.InsistAsync("kapell lab exec server1 etcdctl get /registry/secrets/default/login");
        await stage.RunQuietlyAsync($"{Apply} delete secret login");
        bool isThere = raw.Says("/registry/secrets/default/login");
        stage.Check(isThere && !raw.Says("correct-horse")
            && !raw.Output.Contains(Convert.ToBase64String("correct-horse"u8), StringComparison.Ordinal),
            "the password is not in etcd's bytes", "etcd의 바이트에 비밀번호가 없다");
    }

    public static async Task TokenAsync(Stage stage)
    {
        await stage.CreateAsync($"{Apply} create serviceaccount robot");
        string token = (await stage.InsistAsync($"{Apply} create token robot")).Output.Trim();
        string claims = Encoding.UTF8.GetString(Base64Url.DecodeFromChars(token.Split('.')[1]));
        stage.Check(claims.Contains("\"exp\"", StringComparison.Ordinal), "its middle part is base64, and has an expiry (exp): " + claims,
            "가운데 부분은 base64이고 만료 시각(exp)이 들어 있다: " + claims);
        Ran who = await stage.InsistAsync("kapell lab exec server1 sh -c 'kubectl --kubeconfig=/dev/null --server=$LAB_API "
            + "--certificate-authority=\"$LAB_PKI/ca.crt\" --token=$(kubectl create token robot) auth whoami'");
        stage.Check(who.Says("system:serviceaccount:default:robot"), "the API server knows the bearer", "API 서버는 토큰의 주인을 알아본다");
        await stage.RunAsync($"{Apply} get secrets");
        Ran all = await stage.InsistQuietlyAsync("kapell lab exec server1 etcdctl get /registry/ --prefix");
        await stage.RunQuietlyAsync($"{Apply} delete serviceaccount robot");
        stage.Check(all.Says("/serviceaccounts/default/robot") && !all.Says(token.Split('.')[2]) && !all.Says("/secrets/default/robot"),
            "etcd has the account, but no token and no Secret for it", "etcd에는 어카운트만 있고 토큰도 시크릿도 없다");
    }
}

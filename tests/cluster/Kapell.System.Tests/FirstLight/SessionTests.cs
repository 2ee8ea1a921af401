using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The commands of kubectl that reach into a pod.</summary>
[Collection(Lanes.FirstLightUsers)]
public sealed class SessionTests(LabCluster shared) : FirstLightTest(shared)
{
    [Fact(Explicit = true)]
    public async Task Logs_are_selected_by_container_count_and_time()
    {
        await RunPodAsync("talk", """
            initContainers: [{name: prep, image: busybox, command: [echo, prepared]}]
            containers:
            - {name: a, image: busybox, command: [sh, -c, 'i=0; while true; do echo line $i; i=$((i+1)); sleep 0.5; done']}
            - {name: b, image: busybox, command: [sleep, "9999"]}
            """);
        await Kubectl.UntilAsync("""(?s)^line 0$.*Defaulted container "a" out of: a, b, prep \(init\)""", "logs talk");
        await Kubectl.SaysAsync(@"^20[\d-]+T[\d:.]+Z line 0$", "logs talk -c a --timestamps");
        Assert.Equal("prepared\n", await Kubectl.RunAsync("logs talk -c prep"));
        string[] all = Lines(await Kubectl.RunAsync("logs talk --all-containers"));
        Assert.Contains("prepared", all);
        Assert.Contains("line 0", all);
        await Kubectl.RefusesAsync("previous terminated container \"a\" in pod \"talk\" not found", "logs talk --previous");
        await Kubectl.RefusesAsync("container nope is not valid for pod talk", "logs talk -c nope");

        await using TestProcess follower = Kubectl.Start("logs -f talk -c a --tail=1");
        await follower.UntilAsync(() => Task.FromResult(Lines(follower.Output).Length > 3));
        Assert.All(Lines(follower.Output)[..3], static line => Assert.Matches(@"^line \d+$", line));
        Assert.Matches(@"^line \d+$", await Kubectl.RunAsync("logs talk -c a --tail=1"));
        await Kubectl.UntilAsync(@"\A(line [1-9]\d*\n){3,6}$", "logs talk -c a --since=2s");
    }

    [Fact(Explicit = true)]
    public async Task Exec_carries_input_output_and_the_exit_code()
    {
        await RunPodAsync("web", Nginx);
        Assert.Equal("out\n", await Kubectl.RunAsync("exec web -- echo out"));
        Assert.Equal("4\n", await Kubectl.PipeAsync("abc\n", "exec -i web -- wc -c"));
        await Machine.SaysAsync("^3000000$", $"head -c 3000000 /dev/zero | {Kubectl.Command("exec -i web -- wc -c")}");
        await Kubectl.RefusesAsync("exit code 7", "exec web -- sh -c 'exit 7'", exitCode: 7);
        await Kubectl.RefusesAsync(@"executable file not found in \$PATH", "exec web -- nosuchcmd");
    }

    [Fact(Explicit = true)]
    public async Task Exec_follows_the_terminals_size_and_attach_reaches_the_shell()
    {
        await RunPodAsync("shell", "containers: [{name: a, image: busybox, stdin: true, tty: true, command: [sh]}]");
        await using Terminal exec = await Terminal.StartAsync(Machine, Kubectl.Command("exec -it shell -- sh"));
        await UntilOutputAsync(exec.Process, "# ");
        await UntilSizeAsync("30 100");
        await exec.ResizeAsync(40, 120);
        await UntilSizeAsync("40 120");
        await exec.TypeAsync("exit 5");
        Assert.Equal(5, await exec.Process.ExitCodeAsync());

        await using Terminal attach = await Terminal.StartAsync(Machine, Kubectl.Command("attach -it shell"));
        await UntilOutputAsync(attach.Process, "command prompt");
        await attach.TypeAsync("while sleep 0.5; do echo seen-$((40+2)); done");
        await UntilOutputAsync(attach.Process, "seen-42");

        // A size reaches the container apart from the typed text, so the shell waits for it.
        async Task UntilSizeAsync(string size)
        {
            await exec.TypeAsync($"""until [ "$(stty size)" = "{size}" ]; do sleep 0.1; done; echo has $(stty size)""");
            await UntilOutputAsync(exec.Process, $"has {size}");
        }
    }

    [Fact(Explicit = true)]
    public async Task A_file_is_copied_in_and_out()
    {
        await RunPodAsync("box", """containers: [{name: a, image: busybox, command: [sleep, "9999"]}]""");
        string file = $"/tmp/{Namespace}";
        await Machine.RunAsync($"head -c 2000000 /dev/urandom >{file}");
        await Kubectl.RunAsync($"cp {file} box:/tmp/blob");
        await Kubectl.RunAsync($"cp box:/tmp/blob {file}.back");
        await Machine.RunAsync($"cmp {file} {file}.back");
    }

    [Fact(Explicit = true)]
    public async Task Port_forward_serves_several_clients_and_names_a_closed_port()
    {
        KubeObject pod = await RunPodAsync("web", Nginx);

        // One refused connection ends port-forward, so nginx must listen first.
        await Machine.UntilAsync("Welcome to nginx", $"{Curl} http://{pod.Status.Text("podIP")}/");
        await using TestProcess forward = Kubectl.Start("port-forward web 16500:80 16501:81");
        await UntilOutputAsync(forward, "127.0.0.1:16501");
        await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => Machine.SaysAsync("Welcome to nginx", $"{Curl} http://127.0.0.1:16500/")));
        await Machine.RefusesAsync(@"^curl: \((52|55|56)\)", $"{Curl} http://127.0.0.1:16501/");
        await UntilOutputAsync(forward, "connection refused");
        Assert.Matches("error forwarding port 81 to pod [0-9a-f]+, uid : .*connection refused", forward.Output);
    }

    [Fact(Explicit = true)]
    public async Task Run_with_input_removes_its_pod()
    {
        // containerd attaches the input before the output, so the input waits until some output has arrived.
        string run = Kubectl.Command("run once -i --rm --restart=Never --image=busybox --pod-running-timeout=6m --command -- "
            + "sh -c 'while sleep 0.1; do echo waiting; done & cat; sleep 0.2'");
        string file = $"/tmp/{Namespace}";
        await Machine.RunAsync($"(until grep -qs ^waiting {file}; do sleep 0.1; done; echo in) | {run} >{file}");
        Assert.Contains("in", Lines(await Machine.RunAsync($"cat {file}")));
        await Api.UntilGoneAsync(Resources.Pods, "once");
    }

    [Theory(Explicit = true)]
    [InlineData("--now", "\"deaf\" deleted")]
    [InlineData("--force --grace-period=0", "\"deaf\" force deleted")]
    public async Task Delete_cuts_the_grace_period_short(string flags, string answer)
    {
        await RunPodAsync("deaf", """containers: [{name: a, image: busybox, command: [sleep, "9999"]}]""", graceSeconds: 3600);
        await Kubectl.SaysAsync(answer, $"delete pod deaf {flags}");
        Assert.Empty(await Api.ListAsync(Resources.Pods));
    }
}

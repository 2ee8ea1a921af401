using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary><c>kapell down</c> removes all of its own cluster from the machine, also after a crash, and nothing of another.</summary>
[Collection(Lanes.FirstLightOwnClusters)]
public sealed class DownTests() : FirstLightTest(shared: null)
{
    // The machine's disk. Its /var is an overlay, which cannot hold containerd's overlays.
    private const string Disk = "/run/lab/disk";
    private const string Down = "kapell down --now";
    private const string Crash = "kill -KILL $(head -qn1 kapell.pid) $(cat containerd/containerd.pid)";

    // Each line begins with the kind of the thing. The mounts before that of the disk are the host's, which may run clusters too.
    private const string Remains = $$"""
        ls /run/netns | sed 's/^/namespace /'
        sed '0,\| {{Disk}} |d' /proc/mounts | awk '$2 ~ "^(/run/kapell|{{Data}}|{{Disk}}/test[^/]*)/" { print "mount", $2 }'
        ls /sys/class/net | sed -n 's/^kap/bridge &/p'
        pgrep -l -r D,R,S containerd | sed 's/^/process /'
        find /run/kapell -mindepth 1 -maxdepth 1 -type d -printf 'folder %p\n'
        find /sys/fs/cgroup -type d -name 'pod*' -printf 'cgroup %p\n'
        nft list tables | sed -n /kap/p
        """;

    [Theory(Explicit = true)]
    [InlineData("true", Label = "an orderly stop")]
    [InlineData(Crash, Label = "a crash")]
    [InlineData($"{Crash} && rm containerd/config.toml", Label = "the loss of the runtime")]
    public async Task Nothing_is_left_after(string fault)
    {
        await Task.WhenAll(RunPodAsync("one", Nginx), RunPodAsync("two", Nginx));
        Assert.Equal(
            ["namespace", "mount", "bridge", "process", "folder", "cgroup", "table"],
            (await RemainsAsync()).Select(static line => line.Split(' ')[0]).Distinct());
        await Machine.RunAsync($"cd {Data} && {fault}");
        await Machine.RunAsync(Down);
        Assert.Empty(await RemainsAsync());
    }

    [Fact(Explicit = true)]
    public async Task A_start_that_fails_leaves_nothing()
    {
        await Machine.RunAsync(Down);
        await Machine.RefusesAsync("not ready after", "kapell up --offline --ready-timeout 1ms");
        Assert.All(await RemainsAsync(), static line => Assert.StartsWith("folder ", line, StringComparison.Ordinal));
    }

    [Fact(Explicit = true)]
    public async Task The_range_of_a_crashed_and_removed_cluster_is_free_for_one_in_a_folder_with_blanks()
    {
        const string Crashed = $"{Disk}/crashed";
        const string Next = $"'{Disk}/test with blanks'";
        await Machine.RunAsync($"{Down} && {Up} --data-dir {Crashed} --cluster-cidr=10.71.0.0/16");
        await Machine.RunAsync($"cd {Crashed} && {Crash}");
        await Machine.UntilAsync($"! kill -0 $(head -1 {Crashed}/kapell.pid)");

        // A kubelet keeps a tmpfs for Secrets, and a bind mount that makes its folder shared. A reboot would remove both.
        await Machine.RunAsync("for point in $1/memory $1; do ! mountpoint -q $point || umount --lazy $point; done", $"{Crashed}/kubelet");
        await Machine.RunAsync($"rm -rf --one-file-system {Crashed}");
        await Machine.UntilAsync("! pgrep -x kapell"); // the standby DNS server holds the range until it misses its file

        await Machine.RunAsync($"{Up} --data-dir {Next} --cluster-cidr=10.71.0.0/16");
        await RunWebAsync(new Kubectl(Machine, $"--kubeconfig {Next}/kubeconfig"));
        Assert.Contains(await RemainsAsync(), static line => line.Contains("blanks", StringComparison.Ordinal));
        await Machine.RunAsync($"{Down} --data-dir {Next}");
        Assert.DoesNotContain(await RemainsAsync(), static line => line.Contains("blanks", StringComparison.Ordinal));
    }

    [Fact(Explicit = true)]
    public async Task Pods_end_with_their_hooks_and_keep_their_files_when_the_folder_is_behind_a_link()
    {
        const string Real = $"{Disk}/test";
        await Machine.RunAsync($"{Down} && mkdir -p {Real}/host/photos && ln -s {Real} /tmp/link && {Up} --data-dir /tmp/link/data");
        Kubectl kubectl = new(Machine, "--kubeconfig /tmp/link/data/kubeconfig");
        await kubectl.UntilAsync("^default ", "get serviceaccount default");
        foreach (string name in (string[])["deleted", "stopped"])
        {
            string spec = $$"""
                volumes: [{name: v, hostPath: {path: {{Real}}/host} }]
                containers:
                - name: a
                  image: busybox
                  command: [sh, -c, 'trap "sleep 2; echo signal >>/data/{{name}}; exit" TERM;
                    echo start >/data/{{name}}; sleep 9999 & wait']
                  lifecycle: {preStop: {exec: {command: [sh, -c, 'echo hook >>/data/{{name}}']} } }
                  volumeMounts: [{name: v, mountPath: /data, subPath: photos}]
                """;
            await kubectl.PipeAsync(Pod(name, spec, graceSeconds: 120), "create -f -");
        }

        const string Diaries = $"cat {Real}/host/photos/deleted {Real}/host/photos/stopped";
        await kubectl.SaysAsync("condition met", "wait --for=condition=Ready pod --all --timeout=6m");
        await Machine.UntilAsync("^start\nstart$", Diaries);
        await kubectl.SaysAsync("deleted", "delete pod deleted");
        await Machine.SaysAsync("waiting for pod default/stopped", $"kapell down --data-dir {Real}/data/");
        Assert.Equal(["start", "hook", "signal", "start", "hook", "signal"], Lines(await Machine.RunAsync(Diaries)));
        Assert.DoesNotContain(await RemainsAsync(), static line => line.StartsWith("mount ", StringComparison.Ordinal));
    }

    [Fact(Explicit = true)]
    public async Task A_pod_that_fills_the_disk_is_evicted_without_a_person()
    {
        const string Small = $"{Disk}/test-evicting";
        await Machine.RunAsync($"{Down} && mkdir {Small} && mount -t tmpfs -o size=500M,mode=755 tmpfs {Small}");
        await Machine.RunAsync($"{Up} --data-dir {Small}/data");
        Kubectl kubectl = new(Machine, $"--kubeconfig {Small}/data/kubeconfig");
        await kubectl.UntilAsync("created",
            "run filler --image=busybox --image-pull-policy=IfNotPresent -- sh -c 'while :; do cat /dev/zero >>/f; sleep 0.1; done'");

        await kubectl.UntilAsync("Evicted.*nearly filled", "get pod filler -o 'jsonpath={.status.reason} {.status.message}'");
        await Machine.UntilAsync($"[ $(df --output=avail {Small} | tail -1) -gt 100000 ]");
        await Machine.RunAsync($"{Down} --data-dir {Small}/data && umount --recursive {Small}");
    }

    [Fact(Explicit = true)]
    public async Task A_pod_that_has_filled_the_disk_can_be_deleted_after_many_others()
    {
        const string Small = $"{Disk}/test-small";
        await Machine.RunAsync($"{Down} && mkdir {Small} && mount -t tmpfs -o size=500M,mode=755 tmpfs {Small}");
        await Machine.RunAsync($"{Up} --data-dir {Small}/data --kubelet-arg evict-beyond-claims=false");
        Kubectl kubectl = new(Machine, $"--kubeconfig {Small}/data/kubeconfig");
        await Machine.UntilAsync($"[ -s {Small}/data/kubelet/reserve ]");
        await kubectl.UntilAsync("created", "create deployment idle --image=busybox --replicas=8 -- sleep 1d");
        await kubectl.UntilAsync("successfully", "rollout status deployment/idle");
        await kubectl.UntilAsync("created",
            "run filler --image=busybox --image-pull-policy=IfNotPresent -- sh -c 'while :; do cat /dev/zero >>/f; sleep 0.1; done'");
        await Machine.UntilAsync($"[ $(df --output=avail {Small} | tail -1) = 0 ]");

        // The filler takes the room that the end of each other pod gets from the reserve.
        await kubectl.UntilAsync("deleted", "delete pod --selector app=idle --grace-period=1 --wait=false");
        await Machine.UntilAsync($"[ $(stat -c %s {Small}/data/kubelet/reserve) -le {8 << 20} ]");
        await kubectl.UntilAsync("deleted", "delete pod filler --grace-period=1 --wait=false");
        await Machine.UntilAsync($"[ $(df --output=avail {Small} | tail -1) -gt 100000 ]");
        await Machine.RunAsync($"{Down} --data-dir {Small}/data && umount --recursive {Small}");
    }

    /// <summary>The processes of the two clusters have the same command lines.</summary>
    [Fact(Explicit = true)]
    public async Task A_cluster_at_the_same_path_in_another_mount_namespace_keeps_its_pod()
    {
        await Machine.RunAsync(Down);
        await using TestProcess holder = Machine.Start($"""
            unshare --mount --net --propagation private sh -ec '
              mkdir /tmp/lab {Disk}/other; mount --bind {Disk}/other {Data}
              mount --rbind /run/lab /tmp/lab; mount -t tmpfs tmpfs /run; mkdir /run/lab; mount --rbind /tmp/lab /run/lab
              ip link set lo up; echo $$ holds; exec sleep infinity'
            """);
        await UntilOutputAsync(holder, " holds");
        Shell other = Machine.Through("nsenter", "--mount", "--net", "--target", holder.Output.Split(' ')[0]);
        await other.RunAsync(Up);
        await RunWebAsync(new Kubectl(other, ""));
        string shim = Assert.Single(Lines(await Machine.RunAsync("pgrep containerd-shim")));

        await other.RunAsync($"kill -STOP $(cat {Data}/containerd/containerd.pid) {shim}"); // its own server revives both
        await Machine.RunAsync($"{Up} && {Down}");
        await other.UntilAsync($"grep 'containerd had ended, and runs again' {Data}/log/up.log");
        await new Kubectl(other, "").UntilAsync("alive", "exec web -- echo alive");
        Assert.Equal([shim], Lines(await Machine.RunAsync("pgrep containerd-shim")));
    }

    private static async Task RunWebAsync(Kubectl kubectl)
    {
        // A pod is refused until its service account exists.
        await kubectl.UntilAsync("created", "run web --image=nginx");
        await kubectl.SaysAsync("condition met", "wait --for=condition=Ready pod/web --timeout=6m");
    }

    private async Task<string[]> RemainsAsync() => Lines(await Machine.RunAsync(Remains));
}

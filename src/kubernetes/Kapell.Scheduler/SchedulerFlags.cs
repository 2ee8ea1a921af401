using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client.Election;
using Kapell.Component.Ports;
using Kapell.Component.Settings;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Queue;

namespace Kapell.Scheduler;

/// <summary>Parses kube-scheduler's flags and merges them with the configuration file.</summary>
internal sealed class SchedulerFlags
{
    private readonly FlagSet _flags = new("kapell scheduler", "Places pods that have no node, from the API server's watch.");
    private readonly FlagValue<string> _config, _name, _identity, _leaseName, _leaseNamespace;
    private readonly FlagValue<bool> _elect;
    private readonly FlagValue<TimeSpan> _duration, _deadline, _retry, _unschedulable;

    public SchedulerFlags()
    {
        LeaderElectionOptions usual = new() { Name = "kube-scheduler", Identity = "" };
        _config = _flags.String("config", "",
            "Path of a KubeSchedulerConfiguration. Leader election and rate limit flags override it.");
        Written = new WrittenSettings(_flags);
        Connection = new ConnectionFlags(_flags, burst: 100);
        _name = _flags.String("scheduler-name", "default-scheduler", "Pods with this spec.schedulerName are placed.");
        _unschedulable = _flags.Duration("pod-max-in-unschedulable-pods-duration", SchedulingQueue.UsualUnschedulableMax,
            "A pod that fits nowhere is tried again after this time, even if nothing in the cluster has changed.");
        Port = new SecurePortFlags(_flags, 10259);
        _flags.Group("Leader election");
        _elect = _flags.Bool("leader-elect", true, "Work only while holding the lease.");
        _identity = _flags.String("leader-elect-identity", "",
            "Holder identity in the Lease; empty for host name and a random suffix. A fixed one regains its lease at once after a crash.");
        _flags.Choice("leader-elect-resource-lock", "leases", ["leases"], "The kind of lock; only leases exist.");
        _leaseName = _flags.String("leader-elect-resource-name", usual.Name, "Name of the Lease.");
        _leaseNamespace = _flags.String("leader-elect-resource-namespace", usual.Namespace, "Namespace of the Lease.");
        _duration = _flags.Duration("leader-elect-lease-duration", usual.LeaseDuration, "Time until an unrenewed lease expires.");
        _deadline = _flags.Duration("leader-elect-renew-deadline", usual.RenewDeadline,
            "How long the leader retries renewing the lease before it stops leading.");
        _retry = _flags.Duration("leader-elect-retry-period", usual.RetryPeriod, "Pause between attempts on the lease.");
        Common = new CommonFlags(_flags, isControlPlane: true);
        _flags.Examples.Add("kapell scheduler --kubeconfig=/etc/kubernetes/scheduler.conf");
        _flags.Examples.Add("kapell scheduler --config=/etc/kubernetes/scheduler-config.yaml");
    }

    public SecurePortFlags Port { get; }

    public ConnectionFlags Connection { get; }

    public CommonFlags Common { get; }

    public WrittenSettings Written { get; }

    public FlagSet Set => _flags;

    /// <summary>The settings in effect, as a KubeSchedulerConfiguration.</summary>
    public JsonObject Describe(SchedulerSettings settings) => SchedulerDocument.Of(settings, _config.Value);

    /// <exception cref="FlagException">The command line is invalid.</exception>
    /// <exception cref="SettingsException">The configuration file is invalid.</exception>
    public SchedulerSettings Parse(IReadOnlyList<string> args)
    {
        _flags.ParseFlagsOnly(args);
        if (Common.Answer is not null)
        {
            return SchedulerSettings.Default(_name.Value);
        }

        if (_config.Value.Length > 0 && _flags.WasSet("scheduler-name"))
        {
            throw new FlagException("--scheduler-name: the profiles of --config name the schedulers");
        }

        SchedulerSettings settings = _config.Value.Length > 0 ? SchedulerFile.Load(_config.Value) : SchedulerSettings.Default(_name.Value);
        settings = settings with
        {
            Kubeconfig = settings.Kubeconfig.Length > 0 ? settings.Kubeconfig : Connection.Kubeconfig.Value,
            Qps = Or("kube-api-qps", Connection.Qps, settings.Qps), Burst = Or("kube-api-burst", Connection.Burst, settings.Burst),
            UnschedulableMax = _unschedulable.Value > TimeSpan.Zero ? _unschedulable.Value
                : throw new FlagException("--pod-max-in-unschedulable-pods-duration must be longer than 0s"),
            Elects = _flags.WasSet("leader-elect") ? _elect.Value : settings.Elects,
            Election = Election(settings.Election),
        };
        return settings.Kubeconfig.Length > 0 || Connection.NeedsNoKubeconfig || Written.IsWanted ? settings
            : throw new FlagException(
                _config.Value.Length > 0 ? "clientConnection.kubeconfig in --config, or --kubeconfig, is needed: the API server to work for"
                : "--kubeconfig is needed: the API server to work for");
    }

    private LeaderElectionOptions Election(LeaderElectionOptions file) => file with
    {
        Identity = _identity.Value, Name = Or("leader-elect-resource-name", _leaseName, file.Name),
        Namespace = Or("leader-elect-resource-namespace", _leaseNamespace, file.Namespace),
        LeaseDuration = Or("leader-elect-lease-duration", _duration, file.LeaseDuration),
        RenewDeadline = Or("leader-elect-renew-deadline", _deadline, file.RenewDeadline),
        RetryPeriod = Or("leader-elect-retry-period", _retry, file.RetryPeriod),
    };

    private T Or<T>(string flag, FlagValue<T> value, T file) => _flags.WasSet(flag) ? value.Value : file;
}

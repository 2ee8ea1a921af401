namespace Kapell.Control.Tests.Invariants;

/// <summary>The users' actions on one group of controllers, and the invariants that those controllers must keep.</summary>
/// <remarks>
/// No controller can act on a change that its cache lacks. A bound is therefore the loosest that the user has set since the last rest,
/// when all caches were current, and a pod that has failed since then still counts as available.
/// </remarks>
internal interface IScenario
{
    /// <summary>The controllers to run, by their aliases in <c>--controllers</c>.</summary>
    string[] Controllers { get; }

    /// <summary>The resources whose writes are checked, and whose watches and writes get faults.</summary>
    string[] Resources { get; }

    /// <summary>The invariants that the fixed seeds must exercise.</summary>
    string[] Invariants { get; }

    void Start();

    /// <summary>Performs one generated action of a user or a kubelet.</summary>
    void Act();

    /// <summary>Checks the state just after a write.</summary>
    void Check(StoreWrite write);

    /// <summary>Runs when all faults have ended, and all retries are over.</summary>
    void AtRest();

    /// <summary>Checks that the cluster has reached the desired state, after the kubelets have finished their work.</summary>
    void CheckEnd();
}

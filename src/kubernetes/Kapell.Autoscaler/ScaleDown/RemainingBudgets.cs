using Kapell.Machinery;

namespace Kapell.Autoscaler.ScaleDown;

/// <summary>The disruptions that each PodDisruptionBudget still allows, after subtracting planned evictions.</summary>
internal sealed class RemainingBudgets
{
    private readonly List<Budget> _budgets;

    public RemainingBudgets(IEnumerable<KubeObject> budgets) =>
        _budgets = [.. budgets.Select(static b => new Budget(b.Namespace, PodsOf(b), b.Status.Long("disruptionsAllowed")))];

    private RemainingBudgets(List<Budget> budgets) => _budgets = budgets;

    public bool Knows(KubeObject pod) => _budgets.Exists(b => b.Means(pod));

    /// <summary>Charges one disruption to every budget of the pod. Returns false and charges none if one is exhausted.</summary>
    public bool Take(KubeObject pod)
    {
        List<Budget> own = _budgets.FindAll(b => b.Means(pod));
        if (own.Exists(static b => b.Left < 1))
        {
            return false;
        }

        own.ForEach(static b => b.Left--);
        return true;
    }

    public RemainingBudgets Copy() => new([.. _budgets.Select(static b => new Budget(b.Namespace, b.Pods, b.Left))]);

    private static LabelSelector PodsOf(KubeObject budget) =>
        LabelSelector.TryFromJson(budget.Spec.Get("selector"), out LabelSelector pods, out _) ? pods : LabelSelector.Nothing;

    private sealed class Budget(string ns, LabelSelector pods, long left)
    {
        public string Namespace => ns;

        public LabelSelector Pods => pods;

        public long Left { get; set; } = left;

        public bool Means(KubeObject pod) => pod.Namespace == ns && pods.Matches(pod.Labels);
    }
}

pytest_plugins = ["ansible_collections.flotilla.cluster.extensions.fixtures"]


def test_the_shop_survives_the_loss_of_its_machine(cluster):
    (machine,) = cluster.wait_for_unit("shop-web@*")
    machine.kill()
    assert cluster.wait_for_unit("shop-web@*") != [machine]
    assert "Welcome" in cluster.get(8080)
